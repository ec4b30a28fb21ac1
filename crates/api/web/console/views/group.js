// One group: its members, and the callers who wait for them.

import { get, isProvider, manages } from "../lib/api.js";
import { card, heading, path } from "../lib/dom.js";
import { strategyOf } from "../lib/targets.js";
import { addMemberButtons, memberBoard } from "../parts/members.js";
import { deleteButton, editButton, named } from "../parts/resources.js";
import { waitingCard } from "../parts/waiting.js";

/** @param {Page} page */
export default async function view(page) {
  const { name } = page.params;
  const [group, { items: [first] }] = await Promise.all([get(path`groups/${name}`), get("presence", { group: name, limit: 1 })]);
  const about = ["Group", isProvider() && group.tenant && [" of ", named("tenants", group.tenant)], `. Strategy: ${strategyOf(group)}.`];
  return [
    heading(name, about, (isProvider() || manages("groups")) && editButton("groups", name), deleteButton("groups", name)),
    card("Members", memberBoard(page, { group: name }, "The group has no member."), addMemberButtons({ groups: name, trunk: first?.trunk })),
    waitingCard(page, { group: name }),
  ];
}
