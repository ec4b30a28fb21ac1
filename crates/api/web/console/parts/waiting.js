// The callers who wait in queues now.

import { get } from "../lib/api.js";
import { badge, card, el, link, path } from "../lib/dom.js";
import { duration, figure } from "../lib/format.js";
import { PAGE_ROWS } from "./list.js";
import { named } from "./resources.js";
import { empty, section } from "./section.js";
import { table } from "./table.js";

/** @param {{name?: Maybe<string>, flow: string, step: number}} queue */
export const queueLabel = ({ name, flow, step }) => name ?? `${flow}, step ${step}`;

/** @type {(page: Page, query: Query) => HTMLElement} */
export const waitingCard = (page, query) => card("Waiting now", section(page, () => get("queues/callers", { ...query, limit: PAGE_ROWS }), draw, 2000));

/** @param {Api.List<Api.WaitingCaller> & {count: number}} callers */
function draw({ items, count }) {
  if (!count) return empty("Nobody waits.");
  return [
    table("Waiting callers", items, [
      ["Caller", (caller) => link(caller.from || "anonymous", path`calls/${caller.id}`)],
      ["Called", (caller) => caller.to, "wide"],
      ["Queue", queueLabel, "text"],
      ["Trunk", (caller) => named("trunks", caller.trunk), "wide"],
      ["State", (caller) => (caller.state === "ringing" ? badge("Ringing", "busy") : badge("Waiting", "note")), "wide"],
      ["Wait", (caller) => duration(caller.wait_ms / 1000), "number"],
    ]),
    count > items.length && el("p", { class: "quiet" }, `These are the first ${items.length} of ${figure(count)} callers.`),
  ];
}
