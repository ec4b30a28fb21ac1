// The nodes and the addresses that they hold. An address that is taken over moves across the picture.

import { overview } from "../app/status.js";
import { get, may, now, send } from "../lib/api.js";
import { badge, card, el, facts, heading, notice, path, prose } from "../lib/dom.js";
import { duration, figure } from "../lib/format.js";
import { describeMajority } from "../lib/majority.js";
import { action } from "../parts/dialog.js";
import { periodLinks, periodOf } from "../parts/periods.js";
import { section } from "../parts/section.js";
import { takeovers } from "../parts/takeovers.js";

const nameOf = (/** @type {Api.ClusterNode | undefined} */ node) => (node ? (node.name ?? `node ${node.id}`) : "no node");

/** @param {Page} page */
export default function view(page) {
  /** @type {() => Promise<[Api.Status, Api.List<Api.Home>]>} */
  const load = () => Promise.all([get("status"), get("homes")]);
  /** @param {[Api.Status, Api.List<Api.Home>]} state */
  function draw([status, { items: homes }]) {
    const node = (/** @type {Maybe<number> | undefined} */ id) => status.nodes.find((it) => it.id === id);
    slideHomes();
    const unheld = homes.filter((it) => it.kind === "floating" && !node(it.holder));
    return [
      el("div", { class: "consensus" }, notice(!status.quorum ? "bad" : status.nodes.every((it) => it.state === "ready") ? "good" : "note", prose(describeMajority(status)))),
      unheld.length > 0 && card("Without a node", unheld.map(home)),
      el("div", { class: "nodes" }, status.nodes.map((it) => box(it, homes.filter(({ holder }) => holder === it.id)))),
    ];
  }
  return [heading("Nodes", "Each virtual IP has one holder. When that node dies, another takes the address and its calls."), section(page, load, draw, 1000), history(page)];
}

/**
 * The API gives the upper bound of a histogram's bucket, and its last bucket has all that is slower than 100 ms.
 * @param {Maybe<number>} ms
 */
function commitTime(ms) {
  if (ms === null) return "–";
  return ms > 100 ? `over ${figure(100, "ms")}` : `under ${figure(Math.ceil(ms), "ms")}`;
}

/** @param {Page} page */
function history(page) {
  const period = periodOf(page, "day");
  async function load() {
    /** @type {[Api.List<Api.Takeover>, Api.Overview]} */
    const [{ items }, { status }] = await Promise.all([get("takeovers"), overview()]);
    // The time makes the section draw again, so that the timeline advances.
    return { items, nodes: status.nodes, at: now() };
  }
  return card("Takeovers", section(page, load, ({ items, nodes }) => takeovers(items, nodes, period), 5000), periodLinks("nodes", page, period));
}

/** Moves each home from where it is drawn now to where it is drawn next. */
function slideHomes() {
  const all = () => /** @type {HTMLElement[]} */ ([...document.querySelectorAll("[data-home]")]);
  const before = new Map(all().map((it) => [it.dataset.home, { box: it.getBoundingClientRect(), holder: it.dataset.holder }]));
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  queueMicrotask(() => {
    for (const it of all()) {
      const [old, box] = [before.get(it.dataset.home), it.getBoundingClientRect()];
      if (old && old.holder !== it.dataset.holder) {
        it.animate([{ translate: `${old.box.x - box.x}px ${old.box.y - box.y}px` }, { translate: "0 0" }], { duration: 800, easing: "ease-in-out" });
      }
    }
  });
}

/** @param {Api.Home} home */
function home({ name, kind, address, holder, calls, hook }) {
  const floats = kind === "floating";
  const where = el("span", {}, el("b", {}, floats ? name : "Own address"), address && ` ${address}`, hook && el("small", {}, hook.summary));
  return el("div", { class: floats ? "home floating" : "home", "data-home": name, "data-holder": holder }, where, `${figure(calls)} call${calls === 1 ? "" : "s"}`);
}

/** @type {(node: Api.ClusterNode, homes: Api.Home[]) => HTMLElement} */
function box(node, homes) {
  const level = node.state === "ready" ? "good" : ["dead", "silent", "not ready"].includes(node.state) ? "bad" : "note";
  /** @type {[string, Child][]} */
  const load = node.witness ? [] : [["Calls", figure(node.calls)], ["Room for", figure(node.room, "more") ?? "–"]];
  const details = facts([...load, ["Role", node.witness ? `witness, ${node.role}` : node.role], ["Zone", node.zone], ["Up for", duration(node.up_s) ?? "–"], ["Commit p99", commitTime(node.commit_p99_ms)], ["Version", node.version ?? "–"]]);
  const [verb, order, text] = node.drained ? ["Resume", "resume", "It takes addresses and calls again."] : ["Drain", "drain", "Its addresses and calls move to the other nodes."];
  const drain = may("operate") && node.state !== "dead" && (!node.witness || node.drained) && action(verb, () => ({
    title: `${verb} ${nameOf(node)}?`,
    text: el("p", {}, text),
    done: text,
    submit: () => send("POST", path`nodes/${node.id}/${order}`),
  }));
  if (drain) drain.ariaLabel = `${verb} ${nameOf(node)}`;
  const head = el("div", { class: "heading" }, el("h2", {}, nameOf(node)), badge(node.state, level));
  return el("section", { class: `card node ${level}` }, head, el("div", { class: "homes" }, homes.map(home)), details, el("div", { class: "actions" }, drain));
}
