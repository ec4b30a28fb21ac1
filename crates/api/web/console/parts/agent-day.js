// How an agent has spent a day, as one bar.

import { el } from "../lib/dom.js";
import { duration } from "../lib/format.js";

/** @type {[look: string, label: string, ms: (day: Api.AgentDay) => number][]} */
const PARTS = [
  ["talk", "Talk", (day) => day.talk_ms],
  ["wrap-up", "Wrap-up", (day) => day.wrap_up_ms],
  ["paused", "Paused", (day) => day.paused_ms],
  ["waiting", "Waiting", (day) => day.logged_in_ms - day.talk_ms - day.wrap_up_ms - day.paused_ms],
];

/** @param {number} ms */
export const clock = (ms) => duration(ms / 1000);

/**
 * @param {Api.AgentDay} day
 * @param {number} fullMs The time that fills the whole width.
 */
export function dayBar(day, fullMs) {
  const text = PARTS.map(([, label, ms]) => `${label} ${clock(ms(day))}`).join(", ");
  const parts = PARTS.map(([look, , ms]) => {
    const part = el("i", { class: look });
    part.style.width = `${(100 * ms(day)) / Math.max(fullMs, 1)}%`;
    return part;
  });
  return el("div", { class: "day-bar", role: "img", "aria-label": text, title: text }, parts);
}

export const dayKey = () => el("div", { class: "timeline-key day-key" }, PARTS.map(([look, label]) => el("span", {}, el("i", { class: look }), label)));

/** @param {Api.AgentDay} day */
export const reasonsOf = (day) => Object.entries(day.paused_ms_by_reason).map(([reason, ms]) => `${reasonText(reason)} ${clock(ms)}`).join(", ");

/** @type {Record<string, string>} The reasons that the cluster gives. */
const REASONS = {
  "missed-calls": "Missed calls",
  silent: "No response to a call",
  "retry-after": "Asked for a break (Retry-After)",
  "forward-refused": "Its number may not be called",
};

/** @param {string} reason */
export const reasonText = (reason) =>
  Object.hasOwn(REASONS, reason) ? REASONS[reason] : reason.replace(/^refused:/, "Refused a call with ").replace(/^limited:/, "Not called, for the limit ");
