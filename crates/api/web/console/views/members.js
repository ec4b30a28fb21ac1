// All agents, and the PBXs that share calls.

import { get } from "../lib/api.js";
import { heading, link } from "../lib/dom.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { ACTIVITIES, addMemberButtons, memberColumns } from "../parts/members.js";
import { customerFilter } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  const { search, tenant, trunk, group, agent, activity } = page.query;
  /** @type {[string, string][]} */
  const activities = Object.entries(ACTIVITIES).map(([word, [label]]) => [word, label]);
  return [
    heading("Agents and PBXs", ["Each takes the calls of its ", link("groups", "groups"), "."], addMemberButtons({ trunk, groups: group })),
    filters(page, [
      { key: "search", label: "Name", type: "search" },
      customerFilter(),
      { key: "trunk", label: "Trunk", names: "trunks" },
      { key: "group", label: "Group", names: "groups" },
      { key: "agent", label: "Kind", choices: [["", "Any"], ["true", "Agent"], ["false", "PBX"]] },
      { key: "activity", label: "State", choices: [["", "Any"], ...activities] },
    ]),
    list(page, {
      name: "Members",
      load: (after) => get("presence", { search, tenant, trunk, group, agent, activity, after, limit: PAGE_ROWS }),
      everyMs: 2000,
      none: "There is no agent or PBX yet.",
      columns: memberColumns(),
    }),
  ];
}
