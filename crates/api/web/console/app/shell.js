// What surrounds every view: the menu, the user, and the alerts.

import { client, isProvider } from "../lib/api.js";
import { badge, button, el, fill, link, notice } from "../lib/dom.js";
import { workButton } from "../lib/files.js";
import { withStepNumbers } from "../lib/format.js";
import { describeMajority } from "../lib/majority.js";
import { branded } from "../lib/wording.js";
import { brandMark, supportLink } from "./brand.js";
import { otherNodes } from "./other-nodes.js";
import { routes } from "./routes.js";
import { signOut, switchUser } from "./sign-in.js";

const ALERTS_SHOWN = 3;

/** @type {Record<string, string>} What stops a customer's calls. */
const BLOCKED_BY = {
  suspension: "Your account is suspended, so its calls are refused. Contact your provider.",
  balance: "Your balance is used up, so calls that cost money are refused. Pay your provider.",
};

export function drawShell() {
  const main = el("main", { tabindex: -1 });
  const [state, alerts] = [el("span", { role: "status" }), el("div", { class: "alerts", role: "alert" })];
  const side = el("div", { class: "side", id: "side" }, menu(), user());
  const toggle = button("Menu", () => (toggle.ariaExpanded = String(side.classList.toggle("open"))), "toggle");
  toggle.ariaExpanded = "false";
  side.addEventListener("click", (event) => event.target instanceof HTMLAnchorElement && side.classList.contains("open") && toggle.click());
  const top = el("div", { class: "top" }, link(brandMark(), "overview", "brand"), state, toggle);
  const skip = button("Skip to the content", () => main.focus(), "skip");
  fill(document.body, el("header", {}, skip, top, side), el("div", { class: "content" }, alerts, main), el("div", { class: "toasts", role: "status" }));
  let shown = "";
  /** @type {Maybe<Api.Status>} */
  let lastKnown = null;
  /** @param {import("./status.js").Status} status */
  const showStatus = (status) => {
    lastKnown = status.overview?.status ?? lastKnown;
    main.classList.toggle("stale", !status.overview);
    const bad = problems(status);
    const notes = status.overview?.alerts.filter((it) => it.level !== "bad").length ?? 0;
    // Assistive technology reads each change aloud.
    if (shown === (shown = JSON.stringify([bad, notes]))) return;
    const summary = status.error ? "No answer" : `${bad.length} alert${bad.length === 1 ? "" : "s"}`;
    fill(state, bad.length ? badge(summary, "bad") : notes ? link(`${notes} notice${notes === 1 ? "" : "s"}`, "overview", "badge note") : badge("No alerts", "good"));
    const more = bad.length > ALERTS_SHOWN && link(`All ${bad.length} alerts`, "overview");
    fill(alerts, bad.length > 0 && notice("bad", bad.slice(0, ALERTS_SHOWN).map((it) => el("div", {}, it)), more, !status.overview && otherNodes(lastKnown)));
  };
  return { main, showStatus };
}

/** @param {import("./status.js").Status} status */
function problems({ overview, error }) {
  if (!overview) {
    const isSilent = error?.status === 0;
    return [isSilent ? "The server of this page does not answer. What you see may be out of date, and what you typed is kept. Trying again." : `The status is unknown: ${branded(error?.message ?? "")}`];
  }
  const { alerts, status, blocked_by = [] } = overview;
  // The API's alert about a lost majority repeats the message of the status.
  const reported = alerts.filter((it) => it.level === "bad" && it.what !== status.message).map(alertText);
  const bad = [...blocked_by.map((cause) => BLOCKED_BY[cause] ?? cause), ...reported];
  if (status.quorum) return bad;
  return [isProvider() ? describeMajority(status) : "The service is disrupted: new calls and changes may fail.", ...bad];
}

/** @param {Api.Alert} alert */
export function alertText({ kind, name, what }) {
  if (kind === "node") return `Node ${name} is ${what}`;
  const subject = { gateway: "Carrier", tenant: "Customer", trunk: "Trunk", sink: "Sink", flow: "Flow", group: "Group", member: "Member" }[kind] ?? "Cluster";
  return withStepNumbers(`${subject}${name ? " " + name : ""}: ${branded(what)}`);
}

function menu() {
  /** @type {Map<string, HTMLElement[]>} */
  const groups = new Map();
  for (const { menu, address, isAllowed } of routes()) {
    if (menu && isAllowed !== false) groups.set(menu[0], [...(groups.get(menu[0]) ?? []), link(menu[1], address)]);
  }
  return el("nav", { class: "menu", "aria-label": "Views" }, [...groups].map(([group, links]) => [group ? el("p", {}, group) : null, links]));
}

function user() {
  const { name, kind, role, tenant } = client.me;
  return el(
    "div",
    { class: "user" },
    el("b", {}, kind === "local" ? "Local access" : name),
    el("span", { class: "quiet" }, tenant ? `${role} · ${tenant}` : role),
    el(
      "div",
      { class: "actions" },
      kind === "user" && link("Account", "account", "button"),
      kind === "local" ? button("Sign in", switchUser) : workButton("Sign out", signOut),
    ),
    el("p", { class: "support" }, supportLink()),
  );
}
