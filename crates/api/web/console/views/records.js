// Past calls.

import { get, isProvider } from "../lib/api.js";
import { badge, heading, link, path, toast } from "../lib/dom.js";
import { csv, save, workButton } from "../lib/files.js";
import { duration, figure, money, time } from "../lib/format.js";
import { badAudioBadge } from "../parts/audio.js";
import { DIRECTIONS, OUTCOMES, caller, choicesOf, outcomeBadge } from "../parts/call-parts.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { customerFilter, named } from "../parts/resources.js";

const EXPORT_MAX = 100_000;
/** The API adds these to each record, also to one that lacks the fields of later releases. */
const DERIVED = ["outcome", "answered_by", "wait_ms", "steps"];

/** @param {Page} page */
export default function view(page) {
  const { number, outcome, queue, trunk, tenant, gateway, status, bad_audio, call_id, takeover, since, until } = page.query;
  const instant = (/** @type {string | undefined} */ local) => (local && Date.parse(local) ? new Date(local).toISOString() : local);
  const wanted = { number, outcome, queue, trunk, tenant, gateway, status, bad_audio, call_id, takeover, since: instant(since), until: instant(until) };
  const isOfQueues = outcome === "abandoned" || !!queue;
  /** @param {string | undefined} after */
  async function load(after) {
    /** @type {Api.List<Api.Cdr>} */
    const { items } = await get("cdrs", { ...wanted, [since ? "after" : "before"]: after, limit: PAGE_ROWS + 1 });
    const rows = (since ? items : items.reverse()).slice(0, PAGE_ROWS);
    return { items: rows, next: items.length > PAGE_ROWS ? rows.at(-1)?.seq : null };
  }
  return [
    heading("Past calls", since ? "The oldest first." : "The newest first.", workButton("Export CSV", (progress) => exportAll(wanted, progress))),
    filters(page, [
      { key: "number", label: "Number", type: "search", placeholder: "+316*" },
      { key: "outcome", label: "Outcome", choices: choicesOf(OUTCOMES) },
      { key: "queue", label: "Queue" },
      customerFilter(),
      { key: "trunk", label: "Trunk", names: "trunks" },
      isProvider() && { key: "gateway", label: "Carrier", names: "gateways" },
      { key: "status", label: "SIP status", placeholder: "486 or 5xx" },
      { key: "bad_audio", label: "Audio", choices: [["", "Any"], ["true", "Bad"]] },
      { key: "call_id", label: "Call-ID" },
      !!takeover && { key: "takeover", label: "Takeover" },
      { key: "since", label: "Ended from", type: "datetime-local" },
      { key: "until", label: "Ended before", type: "datetime-local" },
    ]),
    list(page, {
      name: "Past calls",
      load,
      none: "No call has ended yet.",
      columns: [
        ["Ended", (it) => link(time(it.ended_at), path`records/${it.id}`), "folds"],
        ["From", (it) => caller(it.from, it.to)],
        ["To", (it) => it.to, "wide"],
        ["Direction", (it) => DIRECTIONS[it.direction], "wide"],
        ["Outcome", (it) => [outcomeBadge(it), " ", it.events?.includes("recorded") && badge("Recorded")], bad_audio ? "folds wide" : "folds"],
        isOfQueues && ["Waited", (it) => duration((it.wait_ms ?? 0) / 1000), "number wide"],
        ["Bad audio", badAudioBadge, bad_audio ? undefined : "wide"],
        ["Duration", (it) => (it.sip_status < 300 ? duration(it.duration_ms / 1000) : null), "number wide"],
        ["Price", (it) => (it.sip_status < 300 ? money(it.amount, it.currency) : null), "number wide"],
        ["Trunk", (it) => named("trunks", it.trunk), "name wide"],
        isProvider() && ["Carrier", (it) => named("gateways", it.gateway), "name wide"],
        !isOfQueues && ["MOS", (it) => figure(it.mos, "", 1), "number wide"],
      ],
    }),
  ];
}

/** @type {(wanted: Query, progress: (text: string) => void) => Promise<void>} */
async function exportAll(wanted, progress) {
  /** @type {Api.Cdr[]} */
  const rows = [];
  for (let isMore = true; isMore; ) {
    if (rows.length >= EXPORT_MAX) {
      throw new Error(`More than ${figure(EXPORT_MAX)} calls match. Narrow the search, or use \`banyan get cdrs -o csv\`.`);
    }
    progress(`${figure(rows.length)} read…`);
    /** @type {Api.List<Api.Cdr>} */
    const { items } = await get("cdrs", { ...wanted, after: rows.at(-1)?.seq ?? 0, limit: 5000 });
    rows.push(...items);
    isMore = items.length === 5000;
  }
  // Only some records have these, so they must not move the other columns.
  const bands = rows.some((row) => "band" in row || "cost_band" in row) ? ["band", "cost_band"] : [];
  const members = rows.some((row) => "member_trunk" in row) ? ["member_trunk"] : [];
  if (rows.length) save("calls.csv", csv(rows, [...DERIVED, ...bands, ...members]));
  else toast("No call matches.");
}
