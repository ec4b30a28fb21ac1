// Where a call would go and why, and what keeps a trunk from working. No call is placed.

import { get, isProvider } from "../lib/api.js";
import { badge, card, facts, heading, notice, path, prose } from "../lib/dom.js";
import { money } from "../lib/format.js";
import { compactNumber } from "../lib/targets.js";
import { findingList } from "../parts/findings.js";
import { filters } from "../parts/list.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";

/** @param {Page} page */
export default function view(page) {
  const { trunk, gateway, number, from, at } = page.query;
  const provider = isProvider();
  const form = filters(page, [
    { key: "trunk", label: provider ? "From trunk" : "Trunk", names: "trunks", required: !provider },
    provider && { key: "gateway", label: "Or from carrier", names: "gateways" },
    provider && { key: "number", label: "Dialled number" },
    provider && { key: "from", label: "Caller ID" },
    provider && { key: "at", label: "Time", type: "datetime-local" },
  ], "Check");
  const top = [heading(provider ? "Why would this call fail?" : "Check a trunk", "No call is placed. The trunk's PBX is sent an OPTIONS request."), form];
  if (!trunk === !gateway || (gateway && !number)) {
    return [top, empty(provider ? "Name either a trunk or a carrier, and the number that it dials. Without a time, the call is now." : "Name one of your trunks.")];
  }
  /** @type {() => Promise<Api.Way>} */
  const plan = async () => get(path`way/${trunk || gateway}/${compactNumber(number ?? "")}`, { from, gateway: gateway && "true", at: at && new Date(at).toISOString() });
  /** @type {(title: string, name: string) => HTMLElement} */
  const doctor = (title, name) => card(title, section(page, () => get(path`doctor/${name}`), ({ findings }) => findingList(findings)));
  if (!trunk) return [top, section(page, plan, (found) => [card("The call", way(found)), !!found.trunk && doctor(`The called trunk, ${found.trunk}`, found.trunk)])];
  return [top, provider && !!number && card("The call", section(page, plan, way)), doctor("The trunk", trunk)];
}

/** @param {Api.Way} way */
function way({ called, refused, price, targets, portability, schedules }) {
  const isDown = targets.every((it) => it.is_down);
  const verdict = refused
    ? notice("bad", `It would be rejected with ${refused.status}: `, prose(refused.reason))
    : notice(isDown ? "bad" : "good", isDown ? "It would be admitted, but no target answers." : `It would be admitted, as a call to ${called}.`);
  return [
    verdict,
    facts([
      ["Price of three minutes", price && `${money(price.amount, price.currency) ?? "no rate"} by ${price.tariff}${price.destination ? `, ${price.destination}` : ""}${price.band ? `, during ${price.band}` : ""}`],
      ["Portability", portability.map((it) => `${it.number}: ${it.result}`).join("; ")],
      ["Schedules", schedules.map((it) => `${it.name} is ${it.is_open ? "open" : "closed"} at ${it.local_time}`).join("; ")],
    ]),
    targets.length > 0 &&
      table("Targets, in the order of their attempts", targets, [
        ["Tried in this order", (it) => it.party.replace("gateway ", "carrier ")],
        ["State", (it) => (it.is_down ? badge("Down", "bad") : it.is_demoted ? badge("Demoted", "note") : badge("Up", "good"))],
        ["Cost", (it) => money(it.price), "number"],
        ["Why", (it) => it.why, "text wide"],
        ["Request-URI", (it) => it.uri, "wide"],
      ]),
  ];
}
