// One trunk: its use, the settings for its PBX, and its recent failures.

import { get, isProvider } from "../lib/api.js";
import { card, el, heading, link, path, queryString, tile } from "../lib/dom.js";
import { figure } from "../lib/format.js";
import { failures, targets } from "../parts/health.js";
import { addMemberButtons, memberBoard } from "../parts/members.js";
import { pbxCards } from "../parts/pbx.js";
import { deleteButton, editButton, named, stateBadge, suspendButton } from "../parts/resources.js";

/** @param {Page} page */
export default async function view(page) {
  const { name } = page.params;
  const [trunk, pbx, members] = await Promise.all([
    get(path`trunks/${name}`, { describe: true }),
    pbxCards(page, name),
    get("presence", { trunk: name, limit: 1 }),
  ]);
  const own = queryString({ trunk: name });
  /** @type {(label: string, used: number, limit: Maybe<number>) => HTMLElement} */
  const use = (label, used, limit) => tile(label, figure(used), limit ? `of ${figure(limit)}` : "no limit");
  return [
    heading(
      trunk.display_name ?? name,
      [`Trunk ${name}`, isProvider() && trunk.tenant && [" of ", named("tenants", trunk.tenant)], " ", stateBadge(trunk)],
      editButton("trunks", name),
      suspendButton("trunks", trunk),
      deleteButton("trunks", name),
    ),
    el("div", { class: "tiles" }, use("Calls in progress", trunk.in_use.calls, trunk.limits.concurrent), tile("Tariff", named("tariffs", trunk.tariff))),
    el("div", { class: "actions" }, link("Numbers", `numbers${own}`, "button"), link("Live calls", `calls${own}`, "button"), link("Past calls", `records${own}`, "button")),
    members.items.length > 0 && card("Agents and PBXs", memberBoard(page, { trunk: name }, "There is none."), addMemberButtons({ trunk: name })),
    pbx,
    el("div", { class: "columns" }, card("Delivery targets", targets(trunk.health)), card("Recent failures", failures(trunk.recent_failures))),
  ];
}
