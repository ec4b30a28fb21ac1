// The history of takeovers: a timeline with a lane for each node, and the events in words.

import { now } from "../lib/api.js";
import { badge, el, link, notice, path } from "../lib/dom.js";
import { figure, time } from "../lib/format.js";
import { empty } from "./section.js";

/** @typedef {(id: number) => string} Names */

const EVENTS_SHOWN = 50;
const RECENT_SHOWN = 3;
/** A node's homes that leave it within this time, for one cause, are one event. */
const TOGETHER_MS = 5000;
const PERIOD_MS = { hour: 3_600_000, day: 86_400_000, month: 30 * 86_400_000 };

/** @type {Record<string, string>} */
const CAUSES = {
  crashed: "crashed",
  unreachable: "stopped answering",
  absent: "was missing after an outage",
  restarted: "went down and started again",
  impaired: "could not carry calls",
  stopped: "was stopped",
  drained: "was drained",
  rebalanced: "shared its addresses",
};

const began = (/** @type {Api.Takeover} */ entry) => Date.parse(entry.away_since);
// A node is out while its own address is. A floating one without a holder may have been deleted.
const ended = (/** @type {Api.Takeover} */ entry) => (entry.away_ms === null && entry.kind === "fixed" ? now() : began(entry) + (entry.away_ms ?? 0));
const calls = (/** @type {number} */ count) => `${figure(count)} call${count === 1 ? "" : "s"}`;

/** @type {(nodes: Api.ClusterNode[]) => Names} */
const namesOf = (nodes) => (id) => nodes.find((node) => node.id === id)?.name ?? `node ${id}`;

/**
 * A notice of the last day's failures. Planned moves count only if they have cost calls. `banyan status` counts in the same way.
 * @type {(all: Api.Takeover[], nodes: Api.ClusterNode[]) => Child}
 */
export function recentTakeovers(all, nodes) {
  const recent = eventsOf(all.filter((entry) => Date.parse(entry.at) >= now() - PERIOD_MS.day));
  const events = recent.filter((event) => event.some((entry) => !entry.planned || entry.calls_lost > 0)).reverse();
  if (!events.length) return null;
  const title = el("b", {}, `${figure(events.length)} takeover${events.length === 1 ? "" : "s"} in the last 24 hours`);
  const box = notice("note", el("div", {}, title, link("Timeline", "nodes")), events.slice(0, RECENT_SHOWN).map((event) => headline(event, namesOf(nodes), event[0].at)));
  box.classList.add("recent-takeovers");
  return box;
}

/** @type {(all: Api.Takeover[], nodes: Api.ClusterNode[], period: import("./periods.js").Period) => Child} */
export function takeovers(all, nodes, period) {
  const name = namesOf(nodes);
  const earliest = now() - PERIOD_MS[period];
  // The own address of a removed node never returns.
  const entries = all.filter((entry) => (nodes.some((node) => node.id === entry.from) ? ended(entry) : began(entry)) >= earliest);
  if (entries.length === 0) return empty(all.length ? ["No takeover in this period. The last one: ", time(all.at(-1)?.at)] : "No address has left its node yet.");
  // The history knows nothing of a node without homes, such as a witness.
  const ids = [...new Set([...nodes.filter((node) => node.homes > 0).map((node) => node.id), ...entries.flatMap((entry) => [entry.from, entry.to ?? entry.from])])].sort((a, b) => a - b);
  const events = eventsOf(entries).reverse();
  const keys = [["", "In service"], ["failed", "Failure"], ["planned", "Planned"]].map(([look, text]) => el("span", {}, el("i", { class: look }), text));
  return [
    timeline(entries, ids, name, earliest),
    el("p", { class: "timeline-key quiet", "aria-hidden": "true" }, keys, el("span", {}, "↓ An address moves")),
    el("ol", { class: "takeovers" }, events.slice(0, EVENTS_SHOWN).map((event) => describe(event, name))),
    events.length > EVENTS_SHOWN && el("p", { class: "quiet" }, el("code", {}, "banyan get takeovers"), " also lists the earlier ones."),
  ];
}

/** @type {(entries: Api.Takeover[], ids: number[], name: Names, earliest: number) => HTMLElement} */
function timeline(entries, ids, name, earliest) {
  const end = now();
  // It begins shortly before the first entry, so that recent ones are far enough apart.
  const start = Math.max(earliest, end - 1.08 * Math.max(30_000, end - Math.min(...entries.map(began))));
  const x = (/** @type {number} */ at) => 100 * Math.min(1, Math.max(0, (at - start) / (end - start)));
  /** @type {(look: string, place: Record<string, number>, title?: string) => HTMLElement} */
  function mark(look, place, title) {
    const drawn = el("i", { class: look, title });
    for (const [key, value] of Object.entries(place)) drawn.style.setProperty(`--${key}`, String(value));
    return drawn;
  }
  const marks = entries.map((entry) => {
    const look = entry.planned ? "planned" : "failed";
    const from = ids.indexOf(entry.from);
    const to = ids.indexOf(entry.to ?? entry.from);
    const title = `${new Date(began(entry)).toLocaleString()}: ${name(entry.from)} ${CAUSES[entry.cause] ?? entry.cause}. ${outcome(entry, name)}`;
    return [
      mark(`span ${look}`, { lane: from, x: x(began(entry)), length: x(ended(entry)) - x(began(entry)) }, title),
      to !== from && mark(`move ${to > from ? "down" : "up"}`, { lane: Math.min(from, to), x: x(ended(entry)), length: Math.abs(to - from) }, title),
    ];
  });
  /** @type {Intl.DateTimeFormatOptions} */
  const format = end - start > PERIOD_MS.day ? { month: "short", day: "numeric", hour: "numeric" } : { timeStyle: end - start > 600_000 ? "short" : "medium" };
  const ticks = [0, 1, 2, 3].map((at) => el("span", { class: at % 2 ? "wide" : null }, new Date(start + ((end - start) * at) / 4).toLocaleString(undefined, format)));
  return el(
    "div",
    { class: "timeline", role: "img", "aria-label": "A timeline of the takeovers that are listed below" },
    el("div", { class: "lane-names" }, ids.map((id) => el("div", {}, name(id)))),
    el("div", { class: "lanes" }, ids.map((_, lane) => mark("span", { lane, x: 0, length: 100 })), marks),
    el("div", { class: "ticks" }, ticks, el("b", {}, "now")),
  );
}

/** @param {Api.Takeover[]} entries */
function eventsOf(entries) {
  /** @type {Api.Takeover[][]} */
  const events = [];
  /** @type {Map<number, Api.Takeover[]>} The last event of each node. */
  const last = new Map();
  for (const entry of entries) {
    const event = last.get(entry.from);
    const fits = (/** @type {Api.Takeover} */ other) => other.cause === entry.cause && other.home !== entry.home && Date.parse(entry.at) - Date.parse(other.at) <= TOGETHER_MS;
    if (event?.every(fits)) {
      event.push(entry);
    } else {
      const next = [entry];
      events.push(next);
      last.set(entry.from, next);
    }
  }
  return events;
}

/** @type {(event: Api.Takeover[], name: Names, when: string) => HTMLElement} */
function headline(event, name, when) {
  const [{ from, cause }] = event;
  const continued = event.reduce((sum, entry) => sum + entry.calls_continued, 0);
  const lost = event.reduce((sum, entry) => sum + entry.calls_lost, 0);
  const counts = [continued > 0 && badge(`${calls(continued)} went on`, "good"), lost > 0 && badge(`${calls(lost)} lost`, "bad"), continued + lost === 0 && badge("No calls")];
  return el("div", {}, time(when), el("b", {}, `${name(from)} ${CAUSES[cause] ?? cause}`), counts);
}

/** @type {(event: Api.Takeover[], name: Names) => HTMLElement} */
function describe(event, name) {
  const homes = event.map((entry) => el("p", { class: "quiet" }, outcome(entry, name), callLinks(entry)));
  return el("li", { class: event[0].planned ? "planned" : "failed" }, headline(event, name, event[0].away_since), homes);
}

/** @param {Api.Takeover} entry */
function callLinks({ seq, away_since, calls_continued, calls_lost }) {
  if (calls_continued + calls_lost === 0) return null;
  // A call that ends with its node is dated by its last sign of life. The field for this time takes no zone.
  const start = Date.parse(away_since) - 60_000;
  const since = new Date(start - new Date(start).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  return [" Its calls: ", link("live", path`calls?takeover=${seq}`), ", ", link("ended", path`records?takeover=${seq}&since=${since}`), "."];
}

/** @type {(entry: Api.Takeover, name: Names) => string} */
function outcome({ home, kind, from, to, away_ms, accuracy }, name) {
  const subject = kind === "fixed" ? "Its own address" : home;
  if (to === null || away_ms === null) return `${subject} has not returned.`;
  if (to !== from && accuracy === "at-least" && away_ms < 10) return `${subject} moved from ${name(from)} to ${name(to)}.`;
  const away = `was away for ${accuracy === "estimated" ? "about " : accuracy === "at-least" ? "at least " : ""}${span(away_ms)}.`;
  return to === from ? `${subject} ${away}` : `${subject} moved from ${name(from)} to ${name(to)}, and ${away}`;
}

/** @param {number} ms */
function span(ms) {
  if (ms < 1000) return figure(ms, "ms");
  if (ms < 120_000) return figure(ms / 1000, "s", ms < 10_000 ? 1 : 0);
  if (ms < 7_200_000) return figure(ms / 60_000, "min");
  if (ms < PERIOD_MS.day) return figure(ms / PERIOD_MS.hour, "h", 1);
  const hours = Math.floor(ms / PERIOD_MS.hour) % 24;
  return [figure(Math.floor(ms / PERIOD_MS.day), "d"), hours > 0 && figure(hours, "h")].filter(Boolean).join(" ");
}
