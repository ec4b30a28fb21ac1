// What agents and PBXs are doing, and the buttons that change their presence.

import { get, manages, may, providerMay, send } from "../lib/api.js";
import { badge, button, el, link, path, queryString, toast } from "../lib/dom.js";
import { ZONE, duration, figure } from "../lib/format.js";
import { describeTarget } from "../lib/targets.js";
import { reasonText } from "./agent-day.js";
import { reportDone } from "./dialog.js";
import { PAGE_ROWS } from "./list.js";
import { addButton, named } from "./resources.js";
import { empty, reloadSection, section } from "./section.js";
import { table } from "./table.js";

/** @type {Record<string, [label: string, level?: string]>} */
export const ACTIVITIES = {
  idle: ["Free", "good"],
  ringing: ["Ringing", "busy"],
  talking: ["Talking", "busy"],
  "wrap-up": ["Wrap-up", "note"],
  missed: ["Missed a call", "bad"],
  unreachable: ["Unreachable", "bad"],
  paused: ["Paused", "note"],
  "logged-out": ["Logged out"],
};

/** @returns {import("./table.js").Column<Api.Member>[]} */
export const memberColumns = () => [
  ["Name", nameOf, "wraps"],
  ["State", stateOf, "text"],
  ["Time", timeOf, "wide"],
  ["Calls", callsOf, "wide"],
  ["Groups", ({ groups }) => (groups.length ? groups.map((group, at) => [at > 0 && ", ", named("groups", group)]) : null), "text wide"],
  ["Target", (member) => describeTarget(member.target), "wide"],
  may("operate") && ["", presenceButtons],
];

/** @param {Query} preset */
export const addMemberButtons = (preset) => [
  addButton("Add an agent", "members", { ...preset, agent: true, pause_after: 3, time_zone: ZONE }),
  manages("members") && link("Import agents", `import/agents${queryString({ trunk: preset.trunk, group: preset.groups, time_zone: ZONE })}`, "button"),
  providerMay("admin") && link("Add a PBX", `new/members${queryString(preset)}`, "button"),
];

/**
 * The first members that match, below the number of those with each activity.
 * @type {(page: Page, query: Query, none: string) => HTMLElement}
 */
export function memberBoard(page, query, none) {
  /** @param {Api.Members} members */
  const draw = ({ items, next, counts }) => [
    activityCounts(counts, query),
    items.length ? table("Members", items, memberColumns()) : empty(none),
    next && el("div", { class: "actions" }, link("Show all", `members${queryString({ ...query, activity: null })}`, "button")),
  ];
  return section(page, () => get("presence", { ...query, limit: PAGE_ROWS }), draw, 2000);
}

/** @type {(counts: Api.Members["counts"], query: Query) => Child} */
function activityCounts(counts, query) {
  const present = Object.entries(ACTIVITIES).filter(([activity]) => counts[activity] > 0);
  const links = present.map(([activity, [label]]) => link(`${label}: ${figure(counts[activity])}`, `members${queryString({ ...query, activity })}`, "button small"));
  return links.length > 0 && el("div", { class: "actions" }, links);
}

/** @param {Api.Member} member */
const labelOf = (member) => member.display_name ?? member.name;

/** @param {Api.Member} member */
const nameOf = (member) => (providerMay("read") || manages("members") ? link(labelOf(member), path`members/${member.name}/edit`) : labelOf(member));

/** @param {Api.Member} member */
function stateOf(member) {
  const { agent, activity, presence, calls, reason } = member;
  const badgeOf = (/** @type {string} */ word) => badge(...(ACTIVITIES[word] ?? [word]));
  const ofPbx = calls > 0 ? badge("In use", "busy") : activity === "missed" && badge("Tried last", "bad");
  const own = (!agent && ofPbx) || badgeOf(activity);
  // A member that is paused during a call finishes it.
  const next = calls > 0 && presence !== "ready" && [" ", badgeOf(presence)];
  return [own, next, reason && el("div", { class: "quiet" }, reasonText(reason)), el("div", { class: "narrow" }, callsOf(member) ?? timeOf(member))];
}

/** @param {Api.Member} member */
function timeOf({ activity, rest_ms, unchanged_ms }) {
  if (rest_ms && ["wrap-up", "missed"].includes(activity)) return `${duration(rest_ms / 1000)} left`;
  return unchanged_ms === null ? null : duration(unchanged_ms / 1000);
}

/** @param {Api.Member} member */
function callsOf({ agent, calls, limit, call, from }) {
  if (agent) return call && link(from || "anonymous", path`calls/${call}`);
  return limit === null ? `${figure(calls)}, no limit` : `${figure(calls)} of ${figure(limit)}`;
}

/** @param {Api.Member} member */
function presenceButtons(member) {
  const { agent, presence, activity } = member;
  if (presence === "logged-out") return presenceButton(member, "Log in", "ready");
  return [
    activity === "wrap-up" && presenceButton(member, "End wrap-up", "ready"),
    activity === "missed" && presenceButton(member, "Resume", "ready"),
    presence === "paused" ? presenceButton(member, "Resume", "ready") : presenceButton(member, "Pause", "paused"),
    agent && presenceButton(member, "Log out", "logged-out"),
  ];
}

/** @type {(member: Api.Member, label: string, presence: string) => HTMLElement} */
function presenceButton(member, label, presence) {
  async function change() {
    /** @type {Api.Member} */
    const state = await send("POST", path`presence/${member.name}`, { body: { presence } });
    const more = state.calls > 0 && presence !== "ready" ? " Calls in progress continue." : "";
    reportDone(`${labelOf(member)} is ${presence.replace("-", " ")}.${more}`, state);
    reloadSection(self);
  }
  const self = button(label, () => change().catch((error) => toast(error.message)));
  self.ariaLabel = `${label}: ${labelOf(member)}`;
  return self;
}
