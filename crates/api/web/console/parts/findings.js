// The findings of the doctor, for a trunk or the cluster.

import { badge, el, notice, prose } from "../lib/dom.js";
import { label, withStepNumbers } from "../lib/format.js";

/** @type {Record<string, [label: string, level: string]>} */
const RESULTS = { ok: ["OK", "good"], failed: ["Failed", "bad"], unknown: ["Unknown", ""], todo: ["To do", "note"] };

/** @param {Api.Finding} finding */
export const needsAttention = (finding) => finding.result !== "ok";

/** @param {Api.Finding[]} findings */
export function findingList(findings) {
  /** @param {Api.Finding} finding */
  function item({ check, result, found, advice }) {
    const name = label(check.replaceAll("-", " ")).replace(/\b(ip|srv)\b/i, (word) => word.toUpperCase());
    const text = [el("b", {}, name), ": ", prose(withStepNumbers(found)), advice && el("p", { class: "quiet" }, prose(advice))];
    return el("li", {}, badge(...RESULTS[result]), el("span", {}, text));
  }
  return el("ul", { class: "steps" }, findings.map(item));
}

/** @param {Api.Finding[]} findings */
export function verdict(findings) {
  const count = (/** @type {string[]} */ ...results) => findings.filter((finding) => results.includes(finding.result)).length;
  const [failed, open, passed] = [count("failed"), count("todo", "unknown"), count("ok")];
  return notice(failed ? "bad" : open ? "note" : "good", `Of ${findings.length} checks, ${failed} failed, ${open} left something to do, and ${passed} passed.`);
}
