// The period of a queue's figures, and its division into bars.

import { now } from "../lib/api.js";
import { queryString } from "../lib/dom.js";
import { isoMinute } from "../lib/format.js";

const HOUR_MS = 3_600_000;
const LENGTHS_MS = { quarter: HOUR_MS / 4, hour: HOUR_MS, day: 24 * HOUR_MS };
const DAYS_MAX = 31;

/** @typedef {{since: Date, until: Date, by: keyof typeof LENGTHS_MS, count: number, lengthMs: number}} Period */

export const PERIODS = { hour: "Last hour", shift: "8 hours", day: "24 hours", today: "Today", yesterday: "Yesterday", week: "7 days", dates: "Dates" };

/** @type {(query: Page["query"]) => Period} */
export function periodOf({ period, from, to }) {
  const present = new Date(now());
  // The current quarter has only begun.
  if (period === "hour") return latest(present, "quarter", 5);
  if (period === "shift") return latest(present, "quarter", 32);
  if (period === "week") return latest(present, "day", 7);
  if (period === "today") return days(present, present);
  if (period === "yesterday") return days(midnight(present, -1), midnight(present, -1));
  if (period !== "dates") return latest(present, "hour", 24);
  const [first, last] = [from || to, to || from].map((date) => new Date(`${date}T00:00`));
  if (!(first <= last)) throw new Error("Choose a first day, and a last day that is not before it.");
  if (last >= midnight(first, DAYS_MAX)) throw new Error(`Choose at most ${DAYS_MAX} days.`);
  return days(first, last);
}

/**
 * The address of the list of callers who hung up while they waited.
 * @type {(period: Period, query: Query) => string}
 */
export const abandonedAddress = ({ since, until }, query) => `abandoned${queryString({ ...query, since: isoMinute(since), until: isoMinute(until) })}`;

/** @type {(day: Date, daysLater: number) => Date} */
const midnight = (day, daysLater) => new Date(day.getFullYear(), day.getMonth(), day.getDate() + daysLater);

/**
 * Whole days, in local time.
 * @type {(first: Date, last: Date) => Period}
 */
function days(first, last) {
  const [since, until] = [midnight(first, 0), midnight(last, 1)];
  const by = until > midnight(first, 1) ? "day" : "hour";
  return { since, until, by, lengthMs: LENGTHS_MS[by], count: Math.ceil((until.getTime() - since.getTime()) / LENGTHS_MS[by]) };
}

/**
 * A period whose last bar is the current one, in local time.
 * @type {(present: Date, by: Period["by"], count: number) => Period}
 */
function latest(present, by, count) {
  const lengthMs = LENGTHS_MS[by];
  const local = present.getTime() - present.getTimezoneOffset() * 60_000;
  const end = present.getTime() - (local % lengthMs) + lengthMs;
  return { since: new Date(end - count * lengthMs), until: new Date(end), by, count, lengthMs };
}
