// Creates or changes a resource of any kind.

import { editor } from "../forms/editor.js";
import { AGENT, KINDS } from "../forms/kinds.js";
import { allowance, get, may, request, send } from "../lib/api.js";
import { go, heading, path } from "../lib/dom.js";
import { deleteButton } from "../parts/resources.js";

/** @typedef {import("../lib/api.js").Resource} Resource */

/** @param {Page} page */
export default async function view({ params: { kind, name }, query }) {
  // A tariff's rates are edited one at a time.
  const amends = kind === "tariffs" && !!name;
  let etag = "";
  /** @returns {Promise<Resource>} */
  async function read() {
    if (amends) return { ...(await get(path`tariffs/${name}/rates`, { limit: 0 })).tariff, rate_count: undefined };
    const response = await request("GET", path`${kind}/${name}`, { query: { brief: true } });
    etag = response.headers.get("etag") ?? "";
    return response.json();
  }
  /** @type {[Api.Field, Maybe<Resource>, Api.List<{name: string}>]} */
  const [form, stored, profiles] = await Promise.all([get(path`forms/${kind}`), name ? read() : null, kind === "trunks" ? get("profiles") : { items: [] }]);
  const value = stored ?? preset(form, query);
  const prefix = !name && allowance(kind)?.prefix;
  if (prefix) {
    // A customer's form has only the settings that it may change later.
    const help = `Keep \`${prefix}\` and add letters, digits and dashes. It can't be changed later.`;
    form.fields.unshift({ key: "name", input: "text", takes: "name", help, choices: [], default: null, required: true, fields: [] });
    value.name = prefix;
  }
  const { title, key = "name", hasPage, common } = (value.agent ? AGENT : KINDS[kind]) ?? { title: kind, common: { name: "Name" } };
  const article = /^[aeiou]/.test(title) ? "an" : "a";
  const fields = form.fields.filter((it) => it.key !== "rates").map((it) => (it.key === "profile" ? { ...it, choices: profiles.items.map((one) => one.name) } : it));
  const nameOf = (/** @type {Resource} */ it) => (kind === "emergency" ? kind : key === "e164" ? it.e164?.replace(/[\s().-]/g, "") : it[key]);
  const address = (/** @type {string | undefined} */ of) => (kind === "emergency" ? "routes" : hasPage && of ? path`${kind}/${of}` : kind);

  /** @type {(body: string, dry_run: boolean, now: Resource) => Promise<Api.Applied>} */
  async function store(body, dry_run, now) {
    if (amends) return send("PATCH", path`tariffs/${name}/rates`, { body, query: { dry_run } });
    /** @type {Record<string, string>} */
    const headers = name ? { "If-Match": etag } : { "If-None-Match": "*" };
    const hint = kind === "numbers" ? " If it is in stock, use Assign in its row of Numbers." : "";
    return send("PUT", path`${kind}/${name ?? nameOf(now) ?? "-"}`, { body, headers, query: { dry_run } }).catch((error) =>
      Promise.reject(error.status === 412 && !name ? new Error(`There is ${article} ${title} called ${nameOf(now)} already.${hint}`) : error),
    );
  }
  /** @param {Resource} now Of a tariff, only the keys that were changed are sent, so that others' changes stay. */
  function changed(now) {
    const differing = fields.filter((it) => JSON.stringify(now[it.key] ?? it.default) !== JSON.stringify(value[it.key] ?? it.default));
    return Object.fromEntries(differing.map((it) => [it.key, now[it.key] ?? it.default]));
  }
  const isReadOnly = !may("admin");
  return [
    heading(
      name ? `${isReadOnly ? "Settings of" : "Edit"} ${kind === "emergency" ? title : name}` : `Add ${article} ${title}`,
      isReadOnly ? "Your role can read these settings, but not change them." : "An empty field has the default that it shows.",
      !!name && !hasPage && deleteButton(kind, name),
    ),
    await editor({
      fields, common, value, store, isReadOnly,
      fixed: name ? [key] : [],
      isNew: !name,
      marksWarnings: kind === "flows",
      back: address(name),
      body: amends ? changed : undefined,
      reload: name ? read : undefined,
      done: (now) => go(address(name ?? nameOf(now))),
    }),
  ];
}

/**
 * The settings of a new resource that the view's address has.
 * @type {(form: Api.Field, query: Page["query"]) => Resource}
 */
function preset(form, query) {
  /** @type {Resource} */
  const value = { ...query };
  for (const { key, input } of form.fields.filter((field) => field.key in query)) {
    if (input === "boolean") value[key] = query[key] === "true";
    if (input === "integer") value[key] = Number(query[key]);
    if (input === "texts") value[key] = [query[key]];
  }
  return value;
}
