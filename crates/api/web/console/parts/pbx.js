// The settings for a trunk's PBX, and a live check of its registration and its first call.

import { get, isProvider } from "../lib/api.js";
import { badge, card, el, link, path, queryString } from "../lib/dom.js";
import { copyable } from "../lib/files.js";
import { time } from "../lib/format.js";
import { plainReason } from "../lib/wording.js";
import { section } from "./section.js";

/** @type {(page: Page, trunk: string, password?: string) => Promise<HTMLElement>} */
export async function pbxCards(page, trunk, password) {
  /** @type {Api.Pbx} */
  const pbx = await get(path`trunks/${trunk}/pbx`);
  const check = section(page, () => progress(trunk), (it) => steps(trunk, pbx, it), 2000);
  return el("div", { class: "columns" }, card("Settings for the PBX", copyable(settings(pbx, password))), card("Live check", check));
}

/** @type {(pbx: Api.Pbx, password?: string) => string} */
function settings(pbx, password) {
  const hasAccount = pbx.usernames.length > 0;
  /** @type {[string, string[]][]} */
  const lines = [
    ["SIP server", pbx.servers],
    ["SIP domain", [pbx.domain]],
    ["Username", pbx.usernames],
    ["Password", hasAccount ? [password ?? "(as it was set)"] : []],
    ["Register", [pbx.registers ? "yes" : "no"]],
    ["Call from", pbx.networks],
    ["Caller ID", [pbx.default_caller_id]],
    ["Number format", [pbx.number_format === "any" ? "+E.164" : pbx.number_format]],
    ["Codecs", [pbx.codecs.join(" ") || "any"]],
    ["DTMF", [pbx.dtmf]],
    ["SRTP", [pbx.srtp]],
    ["Allow SIP from", [...new Set(pbx.signalling.map((it) => it.split(" ")[1]))]],
    ["Allow RTP from", pbx.media.flatMap((it) => it.split(", "))],
  ];
  return lines.flatMap(([name, values]) => values.filter(Boolean).map((it, at) => (at ? "" : name).padEnd(16) + it)).join("\n");
}

/** @param {string} trunk */
async function progress(trunk) {
  /** @type {[{registrations: {source: Maybe<string>}[], in_use: {calls: number}}, Api.List<Api.Cdr>]} */
  const [{ registrations, in_use }, { items }] = await Promise.all([
    get(path`trunks/${trunk}`, { describe: true, brief: true }),
    get("cdrs", { trunk, limit: 5 }),
  ]);
  const sources = registrations.flatMap((it) => it.source ?? []);
  return { sources, calls: in_use.calls, last: items.at(-1), answered: items.filter((it) => it.sip_status < 300).at(-1) };
}

/** @type {(trunk: string, pbx: Api.Pbx, state: Awaited<ReturnType<typeof progress>>) => Child} */
function steps(trunk, pbx, { sources, calls, last, answered }) {
  /** @type {(state: string, level: string, ...text: Child[]) => HTMLElement} */
  const step = (state, level, ...text) => el("li", {}, badge(state, level), el("span", {}, text));
  const call = (/** @type {Api.Cdr} */ it) => link([time(it.ended_at), ` to ${it.to}`], path`records/${it.id}`);
  const registration = sources.length
    ? step("Done", "good", `The PBX has registered from ${sources.join("; ")}.`)
    : step(pbx.registers ? "Waiting" : "Not needed", "", pbx.registers ? "The PBX has not registered yet." : "This trunk does not register.");
  const first = answered ? step("Done", "good", "A call was answered: ", call(answered)) : step("Waiting", "", "No answered call has ended yet.");
  return [
    el(
      "ul",
      { class: "steps", "aria-live": "polite" },
      registration,
      calls > 0 && step("Live", "good", link(`${calls} in progress`, "calls" + queryString({ trunk }))),
      first,
      last && last.sip_status >= 300 && step("Failed", "bad", `The last call got ${last.sip_status} (${plainReason(last.reason)}): `, call(last)),
    ),
    el("p", { class: "quiet" }, "Nothing happens? ", link("Check the trunk", "why" + queryString({ trunk })), isProvider() && [", or look at the ", link("refused sources", "refused")], "."),
  ];
}
