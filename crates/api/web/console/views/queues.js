// The figures of each queue, with their course over a period.

import { get, now } from "../lib/api.js";
import { card, el, heading, link, queryString } from "../lib/dom.js";
import { duration, figure } from "../lib/format.js";
import { chart } from "../parts/chart.js";
import { filters } from "../parts/list.js";
import { named } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";

const HOUR_MS = 3_600_000;
const THRESHOLDS_S = [5, 10, 15, 20, 30, 45, 60, 90, 120, 300];

/** @type {Record<string, {label: string, by: string, count: number, lengthMs: number}>} */
const PERIODS = {
  shift: { label: "8 hours", by: "quarter", count: 32, lengthMs: HOUR_MS / 4 },
  day: { label: "24 hours", by: "hour", count: 24, lengthMs: HOUR_MS },
  week: { label: "7 days", by: "day", count: 7, lengthMs: 24 * HOUR_MS },
};

/** @typedef {(typeof PERIODS)[string]} Period */

/** @param {Page} page */
export default function view(page) {
  const { period: periodName = "day", within_s = "20", trunk } = page.query;
  const period = PERIODS[periodName] ?? PERIODS.day;

  async function load() {
    const wanted = { since: firstStart(period).toISOString(), within_s };
    /** @type {Api.QueueReport} */
    const report = await get("queues/figures", { ...wanted, trunk });
    const [busiest] = [...report.items].sort((one, other) => other.offered - one.offered);
    const chosen = report.items.find((queue) => keyOf(queue) === page.query.queue) ?? busiest;
    if (!chosen) return { report };
    /** @type {Api.QueueReport} */
    const course = await get("queues/figures", { ...wanted, trunk: chosen.trunk, flow: chosen.flow, by: period.by });
    return { report, chosen: course.items.find((queue) => keyOf(queue) === keyOf(chosen)) };
  }

  /** @param {Awaited<ReturnType<typeof load>>} loaded */
  function draw({ report, chosen }) {
    if (!chosen) return empty("No call that waited in a queue has ended in this period.");
    return [
      card("All queues", totals(page, report)),
      el("h2", {}, `${chosen.flow}, ${chosen.name ?? `step ${chosen.step}`}, of ${chosen.trunk}`),
      charts(report, chosen, period),
    ];
  }

  return [
    heading("Queues", ["A caller counts once its call has ended. Those who wait now are under ", link("Live calls", "calls"), "."]),
    filters(page, [
      { key: "period", label: "Period", value: periodName, choices: Object.entries(PERIODS).map(([name, { label }]) => [name, label]) },
      { key: "within_s", label: "Answered within", value: within_s, choices: THRESHOLDS_S.map((seconds) => [String(seconds), `${seconds} s`]) },
      { key: "trunk", label: "Trunk", names: "trunks" },
    ], "Show"),
    section(page, load, draw, 10_000),
  ];
}

/** @param {Api.QueueSummary} queue */
const keyOf = (queue) => [queue.tenant_id ?? "", queue.trunk, queue.flow, queue.name ? `:${queue.name}` : queue.step].join(",");

/** @param {Maybe<number>} ms */
const wait = (ms) => (typeof ms === "number" ? duration(ms / 1000) : null);

/**
 * The start of a period's first bar, in local time. Its last bar is the current one.
 * @param {Period} period
 */
function firstStart({ count, lengthMs }) {
  const present = new Date(now());
  const local = present.getTime() - present.getTimezoneOffset() * 60_000;
  return new Date(present.getTime() - (local % lengthMs) - (count - 1) * lengthMs);
}

/** @type {(page: Page, report: Api.QueueReport) => Child} */
function totals(page, report) {
  return table("Queues", report.items, [
    ["Flow", (queue) => link(queue.name ? `${queue.flow}: ${queue.name}` : queue.flow, `queues${queryString({ ...page.query, queue: keyOf(queue) })}`)],
    ["Step", (queue) => queue.step, "number wide"],
    ["Trunk", (queue) => named("trunks", queue.trunk), "wide"],
    ["Offered", (queue) => figure(queue.offered), "number"],
    ["Answered", (queue) => figure(queue.answered), "number wide"],
    ["Abandoned", (queue) => figure(queue.abandoned), "number wide"],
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
