// A call's steps as a timeline: a line for each, with a bar over the time that it took.

import { now } from "../lib/api.js";
import { badge, el, link, path } from "../lib/dom.js";
import { duration, figure, label } from "../lib/format.js";
import { describeTarget } from "../lib/targets.js";
import { brand } from "../lib/wording.js";

/** @type {Record<string, string>} */
const LEVELS = { answered: "good", abandoned: "bad", failed: "bad", overflowed: "note" };

/** @type {Record<string, string>} */
const INPUTS = { chosen: "Entered a valid code", other: "Pressed no valid key", timeout: "Pressed no key" };

/** @type {Record<string, string>} */
const ENDS = { caller: "The caller hung up", callee: "Ended by the callee" };

/** @param {Api.CallStep} step */
function title({ kind, name, target, result, duration_ms }) {
  const who = el("b", {}, name ?? (target && describeTarget(target)));
  if (target?.startsWith("call:")) return ["Joined to ", link("another call", path`calls/${target.replace("call:", "")}`)];
  switch (kind) {
    case "flow": return ["Flow ", who];
    case "key": return name ? ["Pressed ", who] : INPUTS[result ?? "other"];
    case "queue": return [result ? "Waited in " : "Waits in ", who];
    case "ring": return [result ? "Called " : "Calling ", who, name && target && el("span", { class: "quiet wide" }, ` at ${describeTarget(target)}`)];
    case "talk": return target ? ["Connected to ", who] : "Connected";
    case "takeover": return ["Taken over, with a pause of ", el("b", {}, figure(duration_ms, "ms"))];
    case "bot": return ["Voice bot ", el("b", {}, target?.replace("stream:", ""))];
    case "lookup": return ["Look-up at ", el("b", {}, target?.replace("lookup:", ""))];
    default: return "Further steps are left out";
  }
}

/**
 * @param {Api.CallStep[]} steps
 * @param {{started_at: string, ended_at?: string, hangup_by?: string}} call A live call has no end.
 */
export function timeline(steps, { started_at, ended_at, hangup_by }) {
  const start = Date.parse(started_at);
  const total = Math.max(1, (ended_at ? Date.parse(ended_at) : now()) - start);
  /** @type {(kind: string, text: Child, from: Maybe<number>, length: Maybe<number>) => HTMLElement} */
  function line(kind, text, from, length) {
    const bar = el("i");
    bar.style.setProperty("--x", String((from ?? 0) / total));
    bar.style.setProperty("--length", String(Math.min(length ?? 0, total - (from ?? 0)) / total));
    return el("li", { "data-kind": kind },
      el("span", { class: "quiet" }, from !== null && duration(from / 1000)),
      el("div", {}, text, length !== null && length >= 500 && kind !== "takeover" && el("span", { class: "quiet" }, ` for\u00a0${duration(length / 1000)}`)),
      el("div", { class: "track" }, from !== null && bar));
  }
  const lines = steps.map((step) => {
    const { kind, at, result, status } = step;
    const from = at ? Math.min(total, Math.max(0, Date.parse(at) - start)) : null;
    const isOpen = !ended_at && !["flow", "key"].includes(kind);
    const row = line(kind, title(step), from, step.duration_ms ?? (isOpen && from !== null ? total - from : null));
    if (result && kind !== "key") row.children[1].append(" ", badge([label(result), status && ` ${status}`], LEVELS[result]));
    return row;
  });
  return el("ol", { class: "call-steps" }, lines, hangup_by && line("end", ENDS[hangup_by] ?? `Ended by ${brand.name}`, total, null));
}
