// The SIP messages of a call, between the lines of the caller, the provider and the callee.

import { el } from "../lib/dom.js";
import { brand } from "../lib/wording.js";

/** @param {Api.Message[]} messages */
export function ladder(messages) {
  const head = el("div", { class: "parties", "aria-hidden": "true" }, ["Seconds", "Caller", brand.name, "Callee"].map((it) => el("span", {}, it)));
  return el("div", { class: "ladder" }, head, messages.map(rung));
}

/** @param {Api.Message} message */
function rung({ leg, direction, status, phrase, method, sdp, after_us, source, destination, transport, message }) {
  const [isLeft, isReceived] = [leg === "ingress", direction === "in"];
  const words = (status ? `${status} ${phrase ?? ""}` : method) + (sdp ? " (SDP)" : "");
  const look = ["arrow", isLeft ? "first" : "second", isLeft === isReceived ? "right" : "left", status && status >= 400 && ![401, 407].includes(status) ? "failed" : ""];
  const party = el("span", { class: "unseen" }, ` ${isReceived ? "from" : "to"} the ${isLeft ? "caller" : "callee"}`);
  const summary = el("summary", {}, el("span", { class: "quiet" }, (after_us / 1e6).toFixed(3)), el("span", { class: look.join(" ") }, words, party));
  return el("details", {}, summary, el("pre", {}, `${source} → ${destination}, ${transport}\n\n${message}`));
}
