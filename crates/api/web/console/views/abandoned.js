// The callers who hung up in a queue: a list to call back.

import { get } from "../lib/api.js";
import { heading, link, path, queryString, toast } from "../lib/dom.js";
import { csv, save, workButton } from "../lib/files.js";
import { duration, figure, isoMinute, time } from "../lib/format.js";
import { caller } from "../parts/call-parts.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { named } from "../parts/resources.js";

const EXPORT_MAX = 100_000;
const EXPORT_PAGE = 5000;

/** @param {Page} page */
export default function view(page) {
  const { queue, trunk, since, until } = page.query;
  const instant = (/** @type {string | undefined} */ local) => (local && Date.parse(local) ? new Date(local).toISOString() : local);
  const wanted = { queue, trunk, since: instant(since), until: instant(until) };
  /** @param {string | undefined} before */
  async function load(before) {
    const calls = await newest(wanted, before, PAGE_ROWS + 1);
    return { items: calls.slice(0, PAGE_ROWS), next: calls.length > PAGE_ROWS ? calls[PAGE_ROWS - 1].seq : null };
  }
  return [
    heading(
      "Who gave up",
      "Callers who hung up in a queue. The newest first.",
      link("In Past calls", `records${queryString({ outcome: "abandoned", queue, trunk, since, until })}`, "button"),
      workButton("Export CSV", (progress) => exportAll(wanted, progress)),
    ),
    filters(page, [
      { key: "queue", label: "Queue" },
      { key: "trunk", label: "Trunk", names: "trunks" },
      { key: "since", label: "Ended from", type: "datetime-local" },
      { key: "until", label: "Ended before", type: "datetime-local" },
    ]),
    list(page, {
      name: "Who gave up",
      load,
      none: "Nobody has hung up in a queue.",
      columns: [
        ["Ended", (call) => link(time(call.ended_at), path`records/${call.id}`), "wraps"],
        ["Caller", (call) => caller(call.from, call.to)],
        ["Called", (call) => call.to, "wide"],
        ["Queue", queueOf, "text wide"],
        ["Trunk", (call) => named("trunks", call.trunk), "wide"],
        ["Waited", (call) => duration(waitOf(call)), "number"],
      ],
    }),
  ];
}

/** @type {(wanted: Query, before: string | number | undefined, limit: number) => Promise<Api.Cdr[]>} */
const newest = async (wanted, before, limit) => (await get("cdrs", { ...wanted, outcome: "abandoned", newest: true, before, limit })).items.reverse();

/** @param {Api.Cdr} call */
const queueOf = (call) => call.steps?.filter((step) => step.kind === "queue").at(-1)?.name;

/** @param {Api.Cdr} call */
const waitOf = (call) => Math.round((call.wait_ms ?? 0) / 1000);

/**
 * Saves what it takes to call back, with local times. Past calls has the export with every field.
 * @type {(wanted: Query, progress: (text: string) => void) => Promise<void>}
 */
async function exportAll(wanted, progress) {
  const rows = [];
  let before;
  do {
    if (rows.length >= EXPORT_MAX) throw new Error(`More than ${figure(EXPORT_MAX)} calls match. Choose a shorter period.`);
    progress(`${figure(rows.length)} read…`);
    const calls = await newest(wanted, before, EXPORT_PAGE);
    for (const call of calls) {
      rows.push({ ended: isoMinute(new Date(call.ended_at)).replace("T", " "), caller: call.from, called: call.to, queue: queueOf(call), waited_s: waitOf(call) });
    }
    before = calls.length === EXPORT_PAGE ? calls[EXPORT_PAGE - 1].seq : undefined;
  } while (before);
  if (rows.length) save("who-gave-up.csv", csv(rows));
  else toast("No call matches.");
}
