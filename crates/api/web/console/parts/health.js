// The targets and the recent failures of a trunk or carrier.

import { badge } from "../lib/dom.js";
import { time } from "../lib/format.js";
import { plainReason } from "../lib/wording.js";
import { result } from "./call-parts.js";
import { empty } from "./section.js";
import { table } from "./table.js";

/** @param {{target: string, state: string}[]} rows */
export function targets(rows = []) {
  if (!rows.length) return empty("No address is probed.");
  return table("Targets", rows, [["State", (it) => badge(it.state, { up: "good", down: "bad" }[it.state])], ["Address", (it) => it.target]]);
}

/** @param {{ended_at: string, to: string, sip_status: number, reason: string}[]} rows */
export function failures(rows = []) {
  if (!rows.length) return empty("No recent call has failed.");
  return table("Recent failures", rows, [
    ["Ended", (it) => time(it.ended_at)],
    ["To", (it) => it.to, "wide"],
    ["Result", (it) => result(it.sip_status)],
    ["Reason", (it) => plainReason(it.reason), "text"],
  ]);
}
