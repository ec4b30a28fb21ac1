// The findings of the doctor, for a trunk or the cluster.

import { badge, el, notice, prose } from "../lib/dom.js";
import { label, withStepNumbers } from "../lib/format.js";

/** @type {Record<string, [label: string, level: string]>} */
const RESULTS = { ok: ["OK", "good"], failed: ["Failed", "bad"], unknown: ["Unknown", ""], todo: ["To do", "note"] };

/** @param {Api.Finding} finding */
export const needsAttention = (finding) => finding.result !== "ok";

/**
 * A finding without the notation of files, and with its times in the reader's zone.
 * @param {string} found
 */
const inPlainWords = (found) =>
  withStepNumbers(found)
    .replace(/^(\w+):(\S+)(?: (.+?))? leads to /, (_, kind, name, hours) => `The forward to ${kind} ${name}${hours ? ` (${hours} hours)` : ""} leads to `)
    .replace("leads to targets of others, which are not probed", "leaves your account, so it is not checked")
    .replace(/\(behind (number|trunk|flow|group|member):/, "(behind $1 ")
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, (at) => new Date(at).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" }));

/** @param {Api.Finding[]} findings */
export function findingList(findings) {
  /** @param {Api.Finding} finding */
  function item({ check, result, found, advice }) {
    const name = label(check.replaceAll("-", " ")).replace(/\b(ip|srv)\b/i, (word) => word.toUpperCase());
    const text = [el("b", {}, name), ": ", prose(inPlainWords(found)), advice && el("p", { class: "quiet" }, prose(advice))];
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
