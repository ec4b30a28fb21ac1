// Who waits and what the agents do now, and the figures of each queue over a period.

import { find, get } from "../lib/api.js";
import { card, el, heading, link, path, queryString } from "../lib/dom.js";
import { csv, save, workButton } from "../lib/files.js";
import { duration, figure, isoDate } from "../lib/format.js";
import { chart } from "../parts/chart.js";
import { filters } from "../parts/list.js";
import { ACTIVITIES, memberBoard } from "../parts/members.js";
import { PERIODS, abandonedAddress, periodOf } from "../parts/queue-period.js";
import { named } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";
import { queueLabel, waitingCard } from "../parts/waiting.js";

const THRESHOLDS_S = [5, 10, 15, 20, 30, 45, 60, 90, 120, 300];
const LOGGED_IN = Object.keys(ACTIVITIES).filter((activity) => activity !== "logged-out").join();

/** @typedef {import("../parts/queue-period.js").Period} Period */

/** @param {Page} page */
export default async function view(page) {
  const { trunk } = page.query;
  const chosen = trunk ? await find(path`trunks/${trunk}`, { brief: true }) : null;
  // The agents of a trunk's queues may belong to any trunk of its customer.
  const own = chosen?.tenant ? { tenant: chosen.tenant } : { trunk: chosen?.name };
  const { items: agents } = await get("presence", { ...own, agent: true, limit: 1 });
  return [
    heading("Queues", null, link("Agents", "members", "button")),
    periodFilters(page),
    // The agents come first, so that their buttons don't move when callers come and go.
    agents.length > 0 && card("Agents now", memberBoard(page, { ...own, agent: true, activity: LOGGED_IN }, "No agent is logged in.")),
    waitingCard(page, { trunk }),
    section(page, () => load(page), (loaded) => figures(page, loaded), 10_000),
  ];
}

/** @param {Page} page */
function periodFilters(page) {
  const form = filters(page, [
    { key: "period", label: "Period", value: "day", choices: Object.entries(PERIODS) },
    { key: "from", label: "First day", type: "date" },
    { key: "to", label: "Last day", type: "date" },
    { key: "within_s", label: "Answered within", value: "20", choices: THRESHOLDS_S.map((seconds) => [String(seconds), `${seconds} s`]) },
    { key: "trunk", label: "Trunk", names: "trunks" },
  ], "Show");
  function showDates() {
    const hasDates = form.querySelector("select")?.value === "dates";
    for (const field of form.querySelectorAll(".field:has([type=date])")) field.toggleAttribute("hidden", !hasDates);
  }
  showDates();
  form.addEventListener("input", showDates);
  return form;
}

/** @type {(page: Page, period: Period, more?: Query) => Promise<Api.QueueReport>} */
const readReport = ({ query: { within_s, trunk } }, { since, until }, more) =>
  get("queues/figures", { since: since.toISOString(), until: until.toISOString(), within_s, trunk, ...more });

/** @param {Page} page */
async function load(page) {
  const period = periodOf(page.query);
  const report = await readReport(page, period);
  const [busiest] = [...report.items].sort((one, other) => other.offered - one.offered);
  const chosen = report.items.find((queue) => keyOf(queue) === page.query.queue) ?? busiest;
  if (!chosen) return { period, report };
  const course = await readReport(page, period, { trunk: chosen.trunk, flow: chosen.flow, by: period.by });
  return { period, report, chosen: course.items.find((queue) => keyOf(queue) === keyOf(chosen)) };
}

/** @type {(page: Page, loaded: Awaited<ReturnType<typeof load>>) => Child} */
function figures(page, { period, report, chosen }) {
  const kept = "Figures are kept for eight days.";
  if (!chosen) return empty(`No call that waited in a queue has ended in this period. ${kept}`);
  const about = el("p", { class: "quiet" }, `A caller counts once its call has ended. ${kept}`);
  const gaveUp = link("Who gave up", abandonedAddress(period, { trunk: page.query.trunk }), "button");
  return [
    card("All queues", [totals(page, report, period), about], gaveUp, workButton("Export CSV", () => exportFigures(page, period))),
    el("h2", {}, `${queueLabel(chosen)}, of ${chosen.trunk}`),
    charts(report, chosen, period),
  ];
}

/**
 * Saves a row for each queue and interval.
 * @type {(page: Page, period: Period) => Promise<void>}
 */
async function exportFigures(page, period) {
  const { items, within_s } = await readReport(page, period, { by: period.by });
  const rows = items.flatMap(({ trunk, flow, step, name, intervals }) => intervals.map((sums) => ({ trunk, flow, step, name, ...sums, within_s })));
  save(`queues-${isoDate(period.since)}.csv`, csv(rows));
}

/** @param {Api.QueueSummary} queue */
const keyOf = (queue) => [queue.tenant_id ?? "", queue.trunk, queue.flow, queue.name ? `:${queue.name}` : queue.step].join(",");

/** @param {Maybe<number>} ms */
const wait = (ms) => (typeof ms === "number" ? duration(ms / 1000) : null);

/** @type {(page: Page, report: Api.QueueReport, period: Period) => Child} */
function totals(page, report, period) {
  return table("Queues", report.items, [
    ["Queue", (queue) => link(queueLabel(queue), `queues${queryString({ ...page.query, queue: keyOf(queue) })}`), "text"],
    ["Trunk", (queue) => named("trunks", queue.trunk), "wide"],
    ["Offered", (queue) => figure(queue.offered), "number"],
    ["Answered", (queue) => figure(queue.answered), "number wide"],
    ["Abandoned", (queue) => link(figure(queue.abandoned), abandonedAddress(period, { trunk: queue.trunk, queue: queue.name ?? queue.flow })), "number wide"],
    ["Overflowed", (queue) => figure(queue.overflowed), "number wide"],
    ["Ended", (queue) => figure(queue.ended), "number wide"],
    ["Mean wait", (queue) => wait(queue.mean_wait_ms), "number wide"],
    ["Longest wait", (queue) => wait(queue.longest_wait_ms), "number wide"],
    ["Service level", (queue) => figure(queue.service_level, "%", 1), "number"],
  ]);
}

/** @type {(report: Api.QueueReport, queue: Api.QueueSummary, period: Period) => Child} */
function charts(report, queue, { by, count, lengthMs }) {
  const bars = Array.from({ length: count }, (_, index) => {
    const start = Date.parse(report.since) + index * lengthMs;
    // The middle of a day has the right date even if summer time begins or ends in the period.
    const tick = by === "day"
      ? new Date(start + lengthMs / 2).toLocaleString(undefined, { month: "short", day: "numeric" })
      : new Date(start).toLocaleString(undefined, { timeStyle: "short" });
    return { tick, name: by === "day" ? tick : `from ${tick}`, sums: queue.intervals.find((interval) => Date.parse(interval.start) === start) };
  });
  /** @type {(title: string, value: (sums: Api.QueueSums) => Maybe<number>, format: (value: number) => Maybe<string>, most?: number) => Child} */
  const draw = (title, value, format, most) => {
    const total = value(queue);
    const points = bars.map(({ tick, name, sums }) => ({ tick, name, value: sums ? value(sums) : null }));
    return chart({ title, total: typeof total === "number" ? format(total) : null, format, most, points });
  };
  return el(
    "div",
    { class: "charts even" },
    draw("Offered", (sums) => sums.offered, figure),
    draw(`Service level: answered within ${report.within_s} s`, (sums) => sums.service_level, (value) => figure(value, "%", 1), 100),
    draw("Abandoned", (sums) => sums.abandoned, figure),
    draw("Mean wait in seconds", (sums) => (typeof sums.mean_wait_ms === "number" ? sums.mean_wait_ms / 1000 : null), (value) => figure(value, "s", 1)),
  );
}
