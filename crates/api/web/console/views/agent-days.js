// What each agent has done on a day.

import { get } from "../lib/api.js";
import { el, heading, link, queryString, tile } from "../lib/dom.js";
import { csv, save, workButton } from "../lib/files.js";
import { figure } from "../lib/format.js";
import { clock, dayBar, dayKey, reasonsOf } from "../parts/agent-day.js";
import { filters } from "../parts/list.js";
import { customerFilter } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";

const AGENTS_SHOWN = 100;

/** @param {Page} page */
export default function view(page) {
  const { day, search, tenant, group, after } = page.query;
  const query = { day, search, tenant, group };
  const exportButton = workButton("Export CSV", () => exportDays(query));
  /** @param {Api.List<Api.AgentDay>} list */
  const draw = ({ items, next }) => {
    if (items.length === 0) return empty("No agent has been logged in on this day. The figures are kept for eight days.");
    const following = next && el("div", { class: "actions" }, link("Next page", `agent-days${queryString({ ...query, after: next })}`, "button"));
    return [!next && !after && totals(items), dayKey(), days(items), following];
  };
  return [
    heading("Agents' days", "Each agent's day begins at midnight in its own time zone.", exportButton),
    filters(page, [
      { key: "day", label: "Day", type: "date" },
      { key: "search", label: "Name", type: "search" },
      customerFilter(),
      { key: "group", label: "Group", names: "groups" },
    ], "Show"),
    section(page, () => get("agent-days", { ...query, after, limit: AGENTS_SHOWN }), draw, 5000),
  ];
}

/** @param {Api.AgentDay[]} items */
function totals(items) {
  /** @param {"answered" | "missed" | "talk_ms" | "paused_ms"} key */
  const sum = (key) => items.reduce((total, day) => total + day[key], 0);
  const tiles = [
    tile("Agents at work", figure(items.length)),
    tile("Answered", figure(sum("answered"))),
    tile("Missed", figure(sum("missed"))),
    tile("Talk", clock(sum("talk_ms"))),
    tile("Paused", clock(sum("paused_ms"))),
  ];
  return el("div", { class: "tiles" }, tiles);
}

/** @param {Api.AgentDay[]} items */
function days(items) {
  const longest = Math.max(...items.map((day) => day.logged_in_ms));
  /** @param {Api.AgentDay} day */
  const agent = (day) => [day.display_name ?? day.member, dayBar(day, longest), el("div", { class: "quiet" }, reasonsOf(day))];
  return table("Agents' days", items, [
    ["Agent", agent, "text agent-day"],
    ["Answered", (day) => figure(day.answered), "number"],
    ["Missed", (day) => figure(day.missed), "number"],
    ["Logged in", (day) => clock(day.logged_in_ms), "number wide"],
    ["Talk", (day) => clock(day.talk_ms), "number wide"],
    ["Wrap-up", (day) => clock(day.wrap_up_ms), "number wide"],
    ["Pauses", (day) => figure(day.pauses), "number wide"],
    ["Paused", (day) => clock(day.paused_ms), "number wide"],
  ]);
}

/** @param {Query} query */
async function exportDays(query) {
  /** @type {Api.AgentDay[]} */
  const rows = [];
  /** @type {Api.List<Api.AgentDay>["next"]} */
  let after;
  do {
    /** @type {Api.List<Api.AgentDay>} */
    const page = await get("agent-days", { ...query, after });
    rows.push(...page.items);
    after = page.next;
  } while (after);
  save(`agent-days-${query.day || rows[0]?.day || "today"}.csv`, csv(rows.map((row) => ({ ...row }))));
}
