// Whether the cluster is ready for customers, and what to do.

import { get } from "../lib/api.js";
import { button, card, heading, link, redraw } from "../lib/dom.js";
import { findingList, needsAttention, verdict } from "../parts/findings.js";
import { section } from "../parts/section.js";

/** @param {Page} page */
export default function view(page) {
  /** @param {Api.Diagnosis} diagnosis */
  function draw({ findings }) {
    const [open, passed] = [findings.filter(needsAttention), findings.filter((finding) => !needsAttention(finding))];
    return [verdict(findings), open.length > 0 && card("To look at", findingList(open)), passed.length > 0 && card("Passed", findingList(passed))];
  }
  return [
    heading("Doctor", "Checks the whole cluster. No call is placed.", link("Check a trunk", "why", "button"), button("Check again", redraw)),
    section(page, () => get("doctor"), draw),
  ];
}
