// Formats figures and times for the reader's locale. A missing value gives null.

import { el } from "./dom.js";

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @type {(value: number | null | undefined, unit?: string, decimals?: number) => Maybe<string>} */
export function figure(value, unit = "", decimals = 0) {
  if (value === null || value === undefined || Number.isNaN(value)) return null;
  const text = value.toLocaleString(undefined, { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
  return unit ? `${text}\u00a0${unit}` : text;
}

/**
 * An amount with all its digits, and two decimals at least.
 * @type {(amount: string | null | undefined, currency?: Maybe<string>) => Maybe<string>}
 */
export function money(amount, currency) {
  if (amount === null || amount === undefined) return null;
  const [units, decimals = ""] = amount.split(".");
  return `${units}.${decimals.padEnd(2, "0")}${currency ? "\u00a0" + currency : ""}`;
}

/**
 * A sum, rounded to two decimals.
 * @type {(amount: Maybe<string>, currency: Maybe<string>) => Maybe<string>}
 */
export const rounded = (amount, currency) => (amount === null ? null : figure(Number(amount), currency ?? "", 2));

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
  warning.replace(/: steps\[(\d+)\](?:\.gather\.(\S+)|\S*):/, (_, at, key) => `, step ${Number(at) + 1}${key ? `, key ${key}` : ""}:`);

/**
 * A setting's key as a label.
 * @param {string} key
 */
export function label(key) {
  const acronyms = /\b(ids?|sid|sip|tls|dtmf|srtp|cnam|nat|pai|ppi|asr|pdd|url|ca|pstn|stir|http|sasl|enum|avp|cpc)\b/g;
  const words = key.replaceAll("_", " ").replace(acronyms, (it) => it.toUpperCase().replace("IDS", "IDs"));
  return words.charAt(0).toUpperCase() + words.slice(1);
}
