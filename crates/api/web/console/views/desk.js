// The one page of an agent's own sign-in: its presence, its call and its day.

import { brandMark, supportLink } from "../app/brand.js";
import { signOut } from "../app/sign-in.js";
import { get, send } from "../lib/api.js";
import { badge, button, card, el, facts, fill, heading, notice, tile, toast } from "../lib/dom.js";
import { workButton } from "../lib/files.js";
import { figure } from "../lib/format.js";
import { clock, dayBar, dayKey, reasonText } from "../parts/agent-day.js";
import { ask } from "../parts/dialog.js";
import { ACTIVITIES } from "../parts/members.js";
import { reloadSection, section } from "../parts/section.js";
import { showAccount } from "./account.js";

const REASONS = ["Break", "Lunch", "Meeting", "Training"];

export function drawDesk() {
  const page = { params: {}, query: {}, signal: new AbortController().signal };
  const top = el("div", { class: "desk-top" }, el("div", { class: "brand" }, brandMark()), supportLink());
  const main = el("main", { class: "desk" }, top, section(page, () => get("desk"), draw, 1000));
  fill(document.body, main, el("div", { class: "toasts", role: "status" }));
}

/** @param {Api.Desk} desk */
function draw(desk) {
  const { name, display_name, call, today } = desk;
  const tiles = [tile("Answered", figure(today.answered)), tile("Missed", figure(today.missed)), tile("Talk", clock(today.talk_ms)), tile("Paused", clock(today.paused_ms))];
  return [
    heading(display_name ?? name, null, button("Account", showAccount), workButton("Sign out", signOut)),
    el("section", { class: "card stack" }, state(desk), el("div", { class: "actions" }, buttons(desk))),
    call && card(call.outgoing ? "Your call" : desk.activity === "ringing" ? "Incoming call" : "In a call", caller(call)),
    card("Today", [el("div", { class: "tiles" }, tiles), dayBar(today, today.logged_in_ms), dayKey()]),
  ];
}

/** @param {Api.Desk} desk */
function state({ presence, activity, reason, rest_ms, unchanged_ms }) {
  const badgeOf = (/** @type {string} */ word) => badge(...(ACTIVITIES[word] ?? [word]));
  const isResting = rest_ms && ["wrap-up", "missed"].includes(activity);
  const time = isResting ? `${clock(rest_ms)} left` : unchanged_ms !== null && clock(unchanged_ms);
  // An agent that pauses during a call finishes it.
  const next = presence !== "ready" && presence !== activity && badgeOf(presence);
  return [
    el("div", { class: "state" }, badgeOf(activity), next, reason && el("span", {}, reasonText(reason)), el("span", { class: "quiet" }, time)),
    activity === "unreachable" && !reason && notice("bad", "Your telephone is not registered, or does not respond, so you get no calls."),
  ];
}

/** @param {NonNullable<Api.Desk["call"]>} call */
function caller({ outgoing, from, to, queue }) {
  if (outgoing) return el("p", { class: "total" }, to);
  return [el("p", { class: "total" }, from ?? "Number withheld"), facts([["Dialled", to], ["Queue", queue]])];
}

/** @param {Api.Desk} desk */
function buttons({ presence, activity }) {
  if (presence === "logged-out") return presenceButton("Log in", "ready", "primary");
  return [
    activity === "wrap-up" && presenceButton("End wrap-up", "ready", "primary"),
    (presence === "paused" || activity === "missed") && presenceButton("Resume", "ready", "primary"),
    presence === "ready" && button("Pause", pause),
    presenceButton("Log out", "logged-out"),
  ];
}

const pause = () =>
  ask({
    title: "Pause",
    verb: "Pause",
    inputs: [{ key: "choice", label: "Reason", choices: REASONS }, { key: "reason", label: "Or another reason" }],
    submit: ({ choice, reason }) => send("POST", "desk", { body: { presence: "paused", reason: reason || choice } }),
  });

/** @type {(label: string, presence: string, look?: string) => HTMLElement} */
function presenceButton(label, presence, look) {
  const change = () => send("POST", "desk", { body: { presence } }).then(() => reloadSection(self));
  const self = button(label, () => change().catch((error) => toast(error.message)), look);
  return self;
}
