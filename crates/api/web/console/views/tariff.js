// One tariff and its rates.

import { get, isProvider, providerMay, send } from "../lib/api.js";
import { badge, el, heading, link, path, queryString, tile } from "../lib/dom.js";
import { downloadButton } from "../lib/files.js";
import { figure, money, time } from "../lib/format.js";
import { action } from "../parts/dialog.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { deleteButton, editButton, named } from "../parts/resources.js";
import { table } from "../parts/table.js";

/** @param {Page} page */
export default async function view(page) {
  const [{ name }, { search, after, rate, final_prices }] = [page.params, page.query];
  const [own, rates, admin] = [path`tariffs/${name}`, path`tariffs/${name}/rates`, providerMay("admin")];
  if (rate && admin) {
    const { rateEditor } = await import("../forms/rate.js");
    return [heading(rate === "new" ? "Add a rate" : "Edit a rate", `Tariff ${name}`), await rateEditor(name, rate === "new" ? null : JSON.parse(rate))];
  }
  /** @type {Api.List<Api.Rate> & {tariff: Api.Tariff, bands?: Api.Band[]}} */
  const found = await get(rates, { search, after, final_prices, limit: PAGE_ROWS });
  const { currency, increments, trunk_fee, number_fee, rate_count, base, minimum, country_increments, origin_groups } = found.tariff;
  const hasTwoViews = isProvider() && !!(final_prices ?? base ?? minimum ?? country_increments ?? origin_groups);
  /** @param {Api.Rate} it */
  const buttons = (it) => [
    link("Edit", own + queryString({ rate: JSON.stringify(it) }), "button"),
    action("Remove", () => ({
      title: `Remove the rate for ${it.prefix}?`,
      text: el("p", {}, "Its calls are then priced by a shorter prefix, if there is one."),
      isDangerous: true,
      done: "The rate is removed.",
      submit: () => send("PATCH", rates, { body: { rates: [it] }, query: { remove: true } }),
    }), "risky"),
  ];
  return [
    heading(
      isProvider() ? name : "Prices",
      isProvider() ? "Tariff" : `Tariff ${name}`,
      isProvider() && downloadButton("Export CSV", `${name}.csv`, own, { format: "csv" }),
      admin && [link("Import", `import/rates${queryString({ tariff: name })}`, "button"), editButton("tariffs", name)],
      deleteButton("tariffs", name),
      admin && link("Add a rate", `${own}?rate=new`, "button primary"),
    ),
    el("div", { class: "tiles" }, tile(base ? "Own rates" : "Rates", figure(rate_count)), tile("Monthly fee a trunk", money(trunk_fee, currency)), tile("Monthly fee a number", money(number_fee, currency))),
    terms(found.tariff),
    found.bands && bands(found.bands),
    filters(page, [
      { key: "search", label: "Destination or number", type: "search" },
      hasTwoViews && { key: "final_prices", label: "Show", choices: [["", "Own rates"], ["true", "Final prices"]] },
    ]),
    list(page, {
      name: "Rates",
      load: async () => found,
      none: base ? "All its rates are inherited. Show the final prices to see them." : "This tariff has no rates yet.",
      columns: [
        ["Prefix", (it) => [it.prefix, it.incoming && [" ", badge("incoming")]]],
        ["Destination", (it) => it.destination, "text"],
        ["A minute", (it) => (it.blocked ? badge("Blocked", "bad") : money(it.per_minute, currency)), "number"],
        found.items.some((it) => it.intrastate) && ["Intrastate", (it) => money(it.intrastate), "number wide"],
        ["Set-up", (it) => (Number(it.setup) ? money(it.setup) : null), "number wide"],
        found.items.some((it) => it.minimum) && ["Minimum", (it) => money(it.minimum), "number"],
        ["Increments", (it) => (it.increments ?? (isProvider() && !final_prices && (base || country_increments) ? null : increments))?.join("/"), "number wide"],
        !!found.bands && ["Time band", (it) => it.band, "text"],
        found.items.some((it) => it.origins?.length) && ["Callers from", (it) => it.origins?.join(" ") || "anywhere", "text"],
        found.items.some((it) => it.effective_from) && ["From", (it) => time(it.effective_from)],
        found.items.some((it) => it.effective_until) && ["Until", (it) => time(it.effective_until)],
        admin && !final_prices && ["", buttons],
      ],
    }),
  ];
}

/**
 * The terms that apply to all rates.
 * @param {Api.Tariff} tariff
 */
function terms({ currency, base, margin_percent, margin_per_minute, inherit_incoming, minimum, country_increments, origin_groups }) {
  const margin = [margin_percent && `${margin_percent} %`, margin_per_minute && `${money(margin_per_minute, currency)} a minute`].filter(Boolean).join(" and ");
  const countries = Object.entries(country_increments ?? {}).map(([prefix, steps]) => `${prefix} ${steps.join("/")}`).join(", ");
  return [
    base && el("p", {}, inherit_incoming === false ? "It inherits the outgoing rates of " : "It inherits the rates of ", named("tariffs", base), margin ? `, with a margin of ${margin}.` : "."),
    minimum && el("p", {}, `Minimum charge: ${money(minimum, currency)}`),
    countries && el("p", {}, `Increments by country: ${countries}`),
    Object.entries(origin_groups ?? {}).map(([group, members]) => el("p", {}, `Callers from ${group}: ${members.join(" ")}`)),
  ];
}

/** @param {Api.Band[]} schedules */
function bands(schedules) {
  return table("Time bands", schedules, [
    ["Time band", (it) => it.name],
    ["For calls answered", (it) => it.hours.join(", ") || "always", "text"],
    ["Except on", (it) => it.holidays.join(", "), "text"],
    ["Time zone", (it) => it.time_zone],
  ]);
}
