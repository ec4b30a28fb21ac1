// What the views of calls share.

import { Catalogue } from "../forms/catalogue.js";
import { targetInput } from "../forms/target.js";
import { may, send } from "../lib/api.js";
import { badge, el, path } from "../lib/dom.js";
import { action } from "./dialog.js";

/** @type {Record<string, string>} */
export const DIRECTIONS = { in: "Incoming", out: "Outgoing", forward: "Forwarded" };

/** @type {Record<number, string>} */
const RESULTS = { 402: "No credit", 403: "Forbidden", 404: "Not found", 408: "Timeout", 480: "Unavailable", 486: "Busy", 487: "Cancelled", 603: "Declined" };

/** @param {Maybe<number>} status */
export function result(status) {
  if (status === null) return null;
  if (status < 300) return badge("Answered", "good");
  const isByCallee = [480, 486, 487, 600, 603].includes(status);
  return badge(`${status} ${RESULTS[status] ?? (status < 400 ? "Redirected" : "Failed")}`, isByCallee || status < 400 ? "" : "bad");
}

/** @type {Record<string, [label: string, level?: string]>} */
export const OUTCOMES = {
  answered: ["Answered", "good"], abandoned: ["Abandoned", "bad"], unanswered: ["Unanswered", "note"], cancelled: ["Cancelled"],
  busy: ["Busy"], flow: ["Flow only"], bot: ["Bot only", "good"], failed: ["Failed", "bad"],
};

/** @type {Record<string, [label: string, level?: string]>} */
export const STAGES = { ringing: ["Ringing", "note"], flow: ["In a flow"], waiting: ["Waiting", "note"], answered: ["Answered", "good"] };

/** @type {(words: typeof STAGES) => [string, string][]} */
export const choicesOf = (words) => [["", "Any"], ...Object.entries(words).map(([word, [label]]) => /** @type {[string, string]} */ ([word, label]))];

/** @param {{outcome: Maybe<string>, sip_status?: number}} call */
export function outcomeBadge({ outcome, sip_status = 200 }) {
  // A node of an earlier release gives no outcome.
  if (!outcome || (outcome === "failed" && sip_status >= 300)) return result(sip_status);
  return badge(...OUTCOMES[outcome]);
}

/** @param {Api.Call} call */
export const stageBadge = ({ stage, state }) => badge(...STAGES[stage ?? state]);

/**
 * The caller. A narrow screen has no column for the called number, which then stands below it.
 * @type {(from: Child, to: Child) => Child}
 */
export const caller = (from, to) => [from || "anonymous", el("div", { class: "narrow quiet" }, "→ ", to)];

/** @param {Api.Call} call */
export function callButtons({ id, from, to, state, trunk }) {
  if (!may("operate")) return null;
  const transfer = action("Transfer", () => ({
    title: `Transfer the call from ${from} to ${to}`,
    inputs: [
      targetInput("to", "To", Catalogue.of({ trunk }), { help: "The trunk that leaves pays for the new call." }),
      { key: "leg", label: "Who leaves", choices: [["", "The customer's side"], ["caller", "The caller"], ["callee", "The callee"]] },
    ],
    done: "The transfer has begun. The call's record will have the result.",
    // A bare number is read as the trunk would dial it.
    submit: ({ to, leg }) => send("POST", path`calls/${id}/transfer`, { body: { to: to.replace(/^number:/, ""), leg: leg || null } }),
  }));
  const hangUp = action("Hang up", () => ({
    title: "End this call?",
    text: el("p", {}, `From ${from} to ${to}.`),
    isDangerous: true,
    done: "The call is ending.",
    submit: () => send("DELETE", path`calls/${id}`),
  }), "risky");
  return [state === "answered" && transfer, hangUp];
}

/** @param {Api.Call} call */
export const recordingBadge = ({ recording }) => recording && (recording === "on" ? badge("Recording", "note") : badge("Recording paused"));
