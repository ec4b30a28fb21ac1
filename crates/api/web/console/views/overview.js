// The present state, and the history of calls and money.

import { alertText } from "../app/shell.js";
import { overview } from "../app/status.js";
import { client, get, isProvider, providerMay } from "../lib/api.js";
import { button, card, el, fill, heading, link, meter, notice, path, tile } from "../lib/dom.js";
import { figure, rounded } from "../lib/format.js";
import { chart } from "../parts/chart.js";
import { findingList, needsAttention, verdict } from "../parts/findings.js";
import { history, periodLinks, periodOf } from "../parts/periods.js";
import { queueTotals } from "../parts/queue-totals.js";
import { named } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";
import { recentTakeovers } from "../parts/takeovers.js";
import { unknownPrices } from "../parts/unknown-prices.js";

/** @param {Page} page */
export default async function view(page) {
  const period = periodOf(page, "hour");
  /** @type {Maybe<Api.Balance>} */
  const balance = client.me.tenant ? await get(path`balances/${client.me.tenant}`) : null;
  return [
    heading("Overview", null, providerMay("admin") && link("Add a customer", "add-customer", "button primary")),
    isProvider() && takeovers(page),
    section(page, overview, (it) => present(it, balance), 1500),
    el("div", { class: "heading" }, el("h2", {}, "Calls that have ended"), periodLinks("overview", page, period)),
    queueTotals(page, period),
    section(page, () => history(period), charts, period === "hour" ? 10_000 : 60_000),
    card("In use now", section(page, inUse, busiest, 1500)),
    isProvider() && doctor(page),
  ];
}

/** @param {Page} page */
function takeovers(page) {
  async function load() {
    /** @type {[Api.List<Api.Takeover>, Api.Overview]} */
    const [{ items }, { status }] = await Promise.all([get("takeovers"), overview()]);
    return { items, nodes: status.nodes };
  }
  return el("div", { class: "optional" }, section(page, load, ({ items, nodes }) => recentTakeovers(items, nodes), 10_000));
}

/**
 * It takes a click, because the doctor runs the hooks' checks and plans the emergency calls of every trunk.
 * @param {Page} page
 */
function doctor(page) {
  const body = el("div", {}, el("p", { class: "quiet" }, "Checks whether the cluster survives a failure, routes emergency calls and limits spending."));
  /** @param {Api.Diagnosis} diagnosis */
  const draw = ({ findings }) => [verdict(findings), findingList(findings.filter(needsAttention))];
  return card("Doctor", body, button("Check the cluster", () => fill(body, section(page, () => get("doctor"), draw))));
}

/** @type {(state: Api.Overview, balance: Maybe<Api.Balance>) => Child} */
function present({ calls, status, alerts, blocked_by = [], trunks, gateways, numbers }, balance) {
  const ready = status.nodes.filter((it) => it.state === "ready").length;
  const bad = alerts.filter((it) => it.level === "bad");
  // The banner above every view has the first three, which begin with what blocks a customer's calls.
  const more = [...bad.slice(3 - blocked_by.length), ...alerts.filter((it) => it.level !== "bad")];
  return [
    more.map((it) => notice(it.level === "bad" ? "bad" : "note", alertText(it))),
    el(
      "div",
      { class: "tiles" },
      tile("Calls in progress", figure(calls.answered)),
      !!calls.queued && tile("Of these, in a queue", link(figure(calls.queued), "queues")),
      tile("Ringing", figure(calls.ringing)),
      isProvider() && tile("Nodes ready", `${ready} of ${status.nodes.length}`),
      balance && balance.credit !== null && tile("Balance", rounded(balance.balance, balance.currency)),
      tile("Trunks", figure(trunks)),
      tile(isProvider() ? "Numbers and blocks" : "Numbers", figure(numbers)),
      isProvider() && tile("Carriers", figure(gateways)),
    ),
  ];
}

/** @param {Awaited<ReturnType<typeof history>>} bars */
function charts(bars) {
  const all = bars.flatMap((it) => it.rows);
  /** @type {(rows: Api.Usage[], of: (row: Api.Usage) => unknown) => number} */
  const sum = (rows, of) => rows.reduce((total, row) => total + Number(of(row) ?? 0), 0);
  /** @type {(title: string, value: (rows: Api.Usage[]) => Maybe<number>, format: (value: Maybe<number>) => Maybe<string>, most?: number) => HTMLElement} */
  const draw = (title, value, format, most) =>
    chart({ title, total: format(value(all)), format, most, points: bars.map((it) => ({ ...it, value: value(it.rows) })) });
  const asr = (/** @type {Api.Usage[]} */ rows) => (rows.length ? (100 * sum(rows, (it) => it.answered)) / sum(rows, (it) => it.calls) : null);
  // Currencies are never added: each has its own charts.
  const currencies = [...new Set(all.map((it) => it.currency).filter((it) => it !== null))];
  const money = (currencies.length ? currencies : [""]).map((currency) => {
    /** @type {(title: string, key: "amount" | "margin") => HTMLElement} */
    const of = (title, key) => draw(title, (rows) => sum(rows, (it) => (it.currency === currency ? it[key] : 0)), (it) => rounded(it, currency));
    return isProvider() ? [of("Revenue", "amount"), of("Margin", "margin")] : of("Charges", "amount");
  });
  const grid = el(
    "div",
    { class: isProvider() ? "charts" : "charts even" },
    draw("Calls", (rows) => sum(rows, (it) => it.calls), figure),
    draw(isProvider() ? "ASR" : "Connected, also to a menu or queue", asr, (it) => figure(it, "%", 1), 100),
    draw("Minutes", (rows) => sum(rows, (it) => it.duration_ms) / 60_000, (it) => figure(it, "min", 1)),
    money,
  );
  return [grid, unknownPrices(all)];
}

async function inUse() {
  const { busiest, calls } = await overview();
  return { rows: busiest.slice(0, 8), hasCalls: calls.answered + calls.ringing > 0 };
}

/** @param {Awaited<ReturnType<typeof inUse>>} state */
function busiest({ rows, hasCalls }) {
  if (!rows.length) return empty(hasCalls ? "No channel is in use. A caller takes none while it waits in a queue." : "No call is in progress.");
  return table("In use now", rows, [
    ["Name", (it) => (it.kind === "trunk" || isProvider() ? named(`${it.kind}s`, it.name) : it.name)],
    ["Kind", (it) => (it.kind === "trunk" ? "Trunk" : "Carrier"), "wide"],
    ["Channels", (it) => (it.limit ? `${it.used} of ${it.limit}` : it.used), "number"],
    ["Share of its limit", ({ used, limit }) => (limit ? meter(used / limit, used >= limit ? "bad" : used >= 0.8 * limit ? "note" : "") : "no limit")],
  ]);
}
