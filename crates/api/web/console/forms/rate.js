// Edits one rate of a tariff, without reading or sending the others.

import { get, send } from "../lib/api.js";
import { go, path } from "../lib/dom.js";
import { editor } from "./editor.js";

/** The keys that say which calls a rate is for. With another `effective_from`, it is added beside the old one. */
const IDENTITY = ["prefix", "incoming", "origins", "band"];

/** @type {(tariff: string, rate: Maybe<Api.Rate>) => Promise<HTMLElement>} */
export async function rateEditor(tariff, rate) {
  /** @type {Api.Field} */
  const { fields } = await get("forms/tariffs");
  const back = path`tariffs/${tariff}`;
  return editor({
    fields: fields.find((it) => it.key === "rates")?.fields ?? [],
    common: { prefix: "Prefix", destination: "Destination", per_minute: "Price a minute", setup: "Set-up price", increments: "Increments", blocked: "Blocked", effective_from: "In force from" },
    fixed: rate ? IDENTITY : [],
    value: rate ?? {},
    isNew: false,
    back,
    body: (value) => ({ rates: [value] }),
    pathOf: (it) => it.replace("rates.0.", ""),
    store: (body, dry_run) => send("PATCH", path`tariffs/${tariff}/rates`, { body, query: { dry_run } }),
    done: (value) => go(back, { search: value.prefix }),
  });
}
