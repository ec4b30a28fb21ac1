// Adds a customer with its first trunk, and then shows the settings for its PBX.

import { editor } from "../forms/editor.js";
import { get, send } from "../lib/api.js";
import { button, el, fill, heading, link, notice, path, queryString } from "../lib/dom.js";
import { addUser } from "../parts/new-user.js";
import { pbxCards } from "../parts/pbx.js";
import { failure } from "../parts/section.js";

/** @typedef {import("../lib/api.js").Resource} Resource */

const OF_TENANT = ["name", "display_name", "country", "credit", "cap_per_day"];
const COMMON = {
  name: "Name", display_name: "Company", country: "Country", tariff: "Tariff", credit: "Credit", cap_per_day: "Spending cap a day",
  "limits.concurrent": "Concurrent calls", default_caller_id: "Default caller ID", "access.networks": "Source addresses",
  "delivery.targets": "Deliver calls to",
};
/** @type {Record<string, string>} */
const HELP = {
  name: "A short name without spaces. It is also the name of its trunk, and the PBX's username.",
  country: "Two capitals, such as NL. The emergency numbers and public short numbers of that country then work.",
  "limits.concurrent": "Calls at once, in and out. With transfers, it may have twice as many legs to carriers.",
  tariff: "The prices that it pays. A call to a number without a rate is refused.",
  "access.networks": "Leave it empty for a PBX that registers with a password. Otherwise, the fixed addresses from which the PBX calls.",
};

/** @param {Page} page */
export default async function view(page) {
  /** @type {Api.Field[]} */
  const [tenant, trunk] = await Promise.all([get("forms/tenants"), get("forms/trunks")]);
  const fields = chosen([...tenant.fields.filter((it) => OF_TENANT.includes(it.key)), ...trunk.fields.filter((it) => !OF_TENANT.includes(it.key))], "");
  const password = [...crypto.getRandomValues(new Uint8Array(12))].map((it) => it.toString(16).padStart(2, "0")).join("");
  const content = el("div", { class: "stack" });
  /** @param {Resource} value */
  async function done({ name, access }) {
    const cards = await pbxCards(page, name, password).catch((error) => failure(error, () => done({ name, access })));
    const next = [button("Invite its first user", () => addUser(name)), link("Import numbers", `import/numbers${queryString({ trunk: name })}`, "button"), link("Open the customer", path`tenants/${name}`, "button primary")];
    const warning = !access?.networks && notice("note", "Copy the settings now. The password is not shown again.");
    fill(content, heading(`${name} is ready`, "Enter these settings in the customer's PBX.", next), warning, cards).querySelector("h1")?.focus();
  }
  const form = await editor({
    fields,
    common: COMMON,
    value: {},
    isNew: true,
    back: "tenants",
    body: (value) => file(value, password),
    pathOf: (it) => it.replace(/^(tenant|trunk)\.0\./, "").replace(/^(tenant|account.*)$/, "name"),
    store: (body, dry_run, { name }) =>
      send("POST", "apply", { body, query: { dry_run }, headers: { "If-None-Match": "*" } }).catch((error) =>
        Promise.reject(error.status === 412 ? new Error(`There is a customer or trunk called ${name} already. Take another name.`) : error),
      ),
    done,
  });
  return fill(content, heading("Add a customer", "With its first trunk. All other settings can be changed afterwards."), form);
}

/** @type {(fields: Api.Field[], above: string) => Api.Field[]} */
function chosen(fields, above) {
  const all = fields.map((it) => ({ ...it, help: HELP[above + it.key] ?? it.help, fields: chosen(it.fields, `${it.key}.`) }));
  return all.filter((it) => above + it.key in COMMON || it.fields.length);
}

/** @type {(value: Resource, password: string) => Resource} */
function file(value, password) {
  const part = (/** @type {boolean} */ isOfTenant) => Object.fromEntries(Object.entries(value).filter(([key]) => OF_TENANT.includes(key) === isOfTenant));
  const { name } = value;
  const account = value.access?.networks ? undefined : [{ username: name, password }];
  const concurrent = value.limits?.concurrent;
  const limits = typeof concurrent === "number" ? { concurrent, paid_legs: 2 * concurrent } : value.limits;
  return { tenant: [part(true)], trunk: [{ name, tenant: name, ...part(false), limits, refuse_unrated: !!value.tariff, account }] };
}
