// Formats figures and times for the reader's locale. A missing value gives null.

import { el } from "./dom.js";

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @type {(value: number | null | undefined, unit?: string, decimals?: number) => Maybe<string>} */
export function figure(value, unit = "", decimals = 0) {
  if (value === null || value === undefined || Number.isNaN(value)) return null;
  const text = value.toLocaleString(undefined, { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
  return unit ? `${text}\u00a0${unit}` : text;
}

/** The currencies of ISO 4217 that do not have two decimals. Browsers know other figures for some, and statements follow the standard. */
const DECIMALS = [
  "0 BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF",
  "3 BHD IQD JOD KWD LYD OMR TND",
  "4 CLF UYW",
];

/** @param {string | null | undefined} currency */
export const decimalsOf = (currency) => Number(DECIMALS.find((line) => currency && line.split(" ").includes(currency))?.[0] ?? 2);

/** @type {(amount: string | number, currency: string | null | undefined, decimalsMax: number) => string} */
function amountText(amount, currency, decimalsMax) {
  // Intl reads a text as an exact decimal, and rounds half away from zero as the API does. The types of ES2022 know neither this nor "negative".
  const signDisplay = /** @type {"auto"} */ ("negative");
  const format = new Intl.NumberFormat(undefined, { minimumFractionDigits: decimalsOf(currency), maximumFractionDigits: decimalsMax, signDisplay });
  const text = format.format(/** @type {number} */ (amount));
  return currency ? `${text}\u00a0${currency}` : text;
}

/**
 * A rate or a price with all its digits, and at least the decimals of its currency.
 * @type {(amount: string | null | undefined, currency?: Maybe<string>) => Maybe<string>}
 */
export const money = (amount, currency) => (amount === null || amount === undefined ? null : amountText(amount, currency, 9));

/**
 * A sum, rounded to the decimals of its currency.
 * @type {(amount: string | number | null | undefined, currency: Maybe<string>) => Maybe<string>}
 */
export const rounded = (amount, currency) => (amount === null || amount === undefined ? null : amountText(amount, currency, decimalsOf(currency)));

/**
 * The difference of two sums as they are shown, so that the three figures agree.
 * @type {(amount: string, less: string, currency: Maybe<string>) => Maybe<string>}
 */
export function roundedDifference(amount, less, currency) {
  const plain = new Intl.NumberFormat("en", { maximumFractionDigits: decimalsOf(currency), useGrouping: false });
  const shown = (/** @type {string | number} */ sum) => Number(plain.format(/** @type {number} */ (sum)));
  return rounded(shown(amount) - shown(less), currency);
}

/**
 * The rounded total of some amounts, and what it has more than the rounded amounts together. Both are exact.
 * @type {(amounts: string[], currency: string) => {total: string, rounding: string}}
 */
export function roundedTotal(amounts, currency) {
  const unit = 10n ** BigInt(9 - decimalsOf(currency));
  const exact = amounts.map((amount) => {
    const [whole, fraction = ""] = amount.split(".");
    return BigInt(whole + fraction.padEnd(9, "0").slice(0, 9));
  });
  const round = (/** @type {bigint} */ nanos) => (nanos + (nanos < 0n ? -unit : unit) / 2n) / unit;
  const sum = (/** @type {bigint[]} */ values) => values.reduce((all, value) => all + value, 0n);
  const text = (/** @type {bigint} */ minor) => `${minor}e-${decimalsOf(currency)}`;
  const total = round(sum(exact));
  return { total: text(total), rounding: text(total - sum(exact.map(round))) };
}

/** @param {number | null | undefined} seconds */
export function duration(seconds) {
  if (seconds === null || seconds === undefined) return null;
  const whole = Math.max(0, Math.round(seconds));
  const [hours, minutes] = [Math.floor(whole / 3600), Math.floor(whole / 60) % 60];
  const two = (/** @type {number} */ it) => String(it).padStart(2, "0");
  return hours ? `${hours}:${two(minutes)}:${two(whole % 60)}` : `${minutes}:${two(whole % 60)}`;
}

/**
 * A time, with its date unless that is today.
 * @param {string | null | undefined} text
 */
export function time(text) {
  if (!text) return null;
  const at = new Date(text);
  const isToday = at.toDateString() === new Date().toDateString();
  const shown = at.toLocaleString(undefined, isToday ? { timeStyle: "medium" } : { dateStyle: "medium", timeStyle: "short" });
  return el("time", { datetime: text, title: text }, shown);
}

/**
 * The local time, as 2026-12-27T08:30.
 * @param {Date} at
 */
export const isoMinute = (at) => new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

/**
 * The local date, as 2026-12-27.
 * @param {Date} at
 */
export const isoDate = (at) => isoMinute(at).slice(0, 10);

/**
 * A warning of the API, with the steps of a flow counted as its form counts them.
 * @param {string} warning
 */
export const withStepNumbers = (warning) =>
  warning.replace(/(?:, step \d+)?: steps\[(\d+)\](?:\.gather\.(\S+)|\S*):/, (_, at, key) => `, step ${Number(at) + 1}${key ? `, key ${key}` : ""}:`);

/**
 * A setting's key as a label.
 * @param {string} key
 */
export function label(key) {
  const acronyms = /\b(ids?|sid|sip|tls|dtmf|srtp|cnam|nat|pai|ppi|asr|pdd|url|ca|pstn|stir|http|sasl|enum|avp|cpc)\b/g;
  const words = key.replaceAll("_", " ").replace(acronyms, (it) => it.toUpperCase().replace("IDS", "IDs"));
  return words.charAt(0).toUpperCase() + words.slice(1);
}
