// One customer: its balance, payments and trunks.

import { decimalPoint } from "../forms/values.js";
import { client, get, isProvider, now, providerMay, send } from "../lib/api.js";
import { card, el, facts, heading, link, notice, path, queryString, tile } from "../lib/dom.js";
import { ZONE, figure, isoDate, money, rounded, time } from "../lib/format.js";
import { action } from "../parts/dialog.js";
import { addButton, deleteButton, editButton, loadPage, named, stateBadge, suspendButton } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";

/** @param {Page} page */
export default async function view(page) {
  const name = page.params.name ?? client.me.tenant;
  /** @type {[import("../lib/api.js").Resource, Api.Balance]} */
  const [tenant, balance] = await Promise.all([get(path`tenants/${name}`, { brief: true, describe: true }), get(path`balances/${name}`)]);
  const own = queryString({ tenant: name });
  const month = () => get("usage", { tenant: name, since: isoDate(new Date(now())).slice(0, 7), zone: ZONE });
  const links = [link("Statement", path`statements/${name}`, "button"), link("Numbers", `numbers${own}`, "button"), link("Past calls", `records${own}`, "button")];
  return [
    heading(
      tenant.display_name ?? name,
      isProvider() && [`Customer ${name} `, stateBadge(tenant)],
      isProvider() && editButton("tenants", name),
      suspendButton("tenants", tenant),
      deleteButton("tenants", name, "Its balance, users and tokens are deleted too."),
    ),
    tenant.suspended && notice("bad", "This account is suspended. Only emergency calls pass."),
    section(page, month, (it) => tiles(tenant, balance, it.items)),
    el("div", { class: "actions" }, links, providerMay("admin") && link("Users", `users${queryString({ search: name })}`, "button")),
    el(
      "div",
      { class: "columns" },
      card("Trunks", section(page, () => loadPage("trunks", { tenant: name }), (it) => trunks(it, own)), addButton("Add a trunk", "trunks", { tenant: name })),
      card("Latest payments", payments(balance), providerMay("operate") && payButton({ ...balance, currency: balance.currency ?? (await tariffCurrency(name).catch(() => null)) })),
    ),
    (tenant.reference || tenant.note) && card("Notes", facts([["Reference", tenant.reference], ["Note", tenant.note]])),
  ];
}

/** @type {(tenant: import("../lib/api.js").Resource, balance: Api.Balance, usage: Api.Usage[]) => HTMLElement} */
function tiles({ concurrent, in_use }, { balance, credit, free, currency, spent_last_day }, usage) {
  const priced = usage.filter((it) => it.currency);
  return el(
    "div",
    { class: "tiles" },
    credit === null ? tile("Balance", "Postpaid") : [tile("Balance", rounded(balance, currency)), tile("Available for calls", rounded(free, currency))],
    in_use && tile("Channels in use", figure(in_use.slots), `of ${figure(concurrent)}`),
    tile("Calls this month", figure(usage.reduce((sum, it) => sum + it.calls, 0))),
    priced.map((it) => tile("Charges this month", rounded(it.amount, it.currency))),
    spent_last_day !== null && tile("Spent in 24 hours", rounded(spent_last_day, currency ?? priced[0]?.currency ?? null)),
  );
}

/** @type {(page: Awaited<ReturnType<typeof loadPage>>, own: string) => Child} */
function trunks({ items, next }, own) {
  if (!items.length) return empty("There is no trunk yet.");
  const rows = table("Trunks", items, [["Name", (it) => named("trunks", it.name)], ["Tariff", (it) => named("tariffs", it.tariff)], ["State", stateBadge]]);
  return [rows, next ? link("All trunks", `trunks${own}`) : null];
}

/** @param {Api.Balance} balance */
function payments({ last_payments, currency }) {
  if (!last_payments.length) return empty("There is no payment yet.");
  return table("Payments", last_payments, [["When", (it) => time(it.at), "wraps"], ["Reference", (it) => it.id, "name"], ["Amount", (it) => money(it.amount, currency), "number"]]);
}

/**
 * The currency in which a customer's calls are priced. Its balance has none before the first payment or call.
 * @type {(tenant: string) => Promise<Maybe<string>>}
 */
async function tariffCurrency(tenant) {
  const tariff = (await loadPage("trunks", { tenant })).items.find((it) => it.tariff)?.tariff;
  return tariff ? (await get(path`tariffs/${tariff}/rates`, { limit: 0 })).tariff.currency : null;
}

/** @param {Api.Balance} balance */
const payButton = ({ tenant, currency }) =>
  action("Record a payment", () => ({
    title: `Record a payment of ${tenant}`,
    verb: "Record",
    inputs: [
      { key: "amount", label: "Amount", required: true, help: "A negative amount takes money back." },
      { key: "currency", label: "Currency", required: true, value: currency ?? "", placeholder: "EUR" },
      { key: "id", label: "Reference", required: true, help: "Such as an invoice number. Each reference counts once, so it is safe to repeat." },
    ],
    done: "The payment is recorded.",
    submit: (body) => send("POST", path`balances/${tenant}`, { body: { ...body, amount: decimalPoint(body.amount) } }),
  }));
