// Lists of resources, and the buttons that each kind shares.

import { allowance, get, isProvider, manages, may, providerMay, send } from "../lib/api.js";
import { badge, button, el, go, link, path, queryString } from "../lib/dom.js";
import { action, ask, expectedWarnings, reportDone } from "./dialog.js";
import { PAGE_ROWS } from "./list.js";

/** @typedef {import("../lib/api.js").Resource} Resource */

/** @type {(kind: string, query: Query) => Promise<Api.List<Resource>>} */
export const loadPage = (kind, query) => get(kind, { brief: true, limit: PAGE_ROWS, ...query });

/** @type {(kind: string, name: string | null | undefined) => Child} */
export const named = (kind, name) => (name ? link(name, path`${kind}/${name}`) : null);

/** @type {(kind: string, name: string) => HTMLElement} */
export const editable = (kind, name) => link(name, path`${kind}/${name}/edit`);

/** @type {(label: string, kind: string, preset?: Query) => Child} */
export const addButton = (label, kind, preset = {}) => manages(kind) && link(label, path`new/${kind}` + queryString(preset), "button primary");

/** @type {(kind: string, name: string) => Child} */
export const editButton = (kind, name) => link(may("admin") ? "Edit" : "Settings", path`${kind}/${name}/edit`, "button");

/**
 * The description of a list, with a customer's limit.
 * @type {(text: string, kind: string) => string}
 */
export const withLimit = (text, kind) => (allowance(kind) ? `${text} You can have up to ${allowance(kind)?.limit}.` : text);

/** @param {Resource} resource */
export const stateBadge = (resource) => (resource.suspended ? badge("Suspended", "bad") : badge("Active", "good"));

/** @type {import("./input.js").Input} */
export const SEARCH = { key: "search", label: "Name or reference", type: "search" };

/** @returns {import("./input.js").Input | false} */
export const customerFilter = () => isProvider() && { key: "tenant", label: "Customer", names: "tenants" };

/** @type {(kind: string, name: string, consequence?: string) => Child} */
export function deleteButton(kind, name, consequence = "") {
  const remove = async () => {
    /** @type {{warnings?: string[]} | null} */
    const deleted = await ask({
      title: `Delete ${name}?`,
      text: [el("p", {}, `${consequence} This can't be undone.`), expectedWarnings(get(path`deletions/${kind}/${name}`))],
      verb: "Delete",
      isDangerous: true,
      submit: () => send("DELETE", path`${kind}/${name}`),
    });
    if (!deleted) return;
    document.querySelector("form[data-dirty]")?.removeAttribute("data-dirty");
    reportDone(`${name} is deleted.`, deleted);
    go(kind === "emergency" ? "routes" : kind);
  };
  return manages(kind) && button("Delete", remove, "risky");
}

/** @type {(kind: "tenants" | "trunks", resource: Resource) => Child} */
export function suspendButton(kind, { name, suspended }) {
  if (!providerMay("operate")) return null;
  if (suspended) {
    return action("Resume", () => ({ title: `Resume ${name}?`, done: `${name} is resumed.`, submit: () => send("POST", path`${kind}/${name}/resume`) }));
  }
  return action("Suspend", () => ({
    title: `Suspend ${name}?`,
    text: el("p", {}, "New calls are rejected in both directions. Emergency calls still pass."),
    inputs: [{ key: "hang_up", label: "Also end its calls in progress", type: "checkbox" }],
    isDangerous: true,
    done: `${name} is suspended.`,
    submit: (query) => send("POST", path`${kind}/${name}/suspend`, { query }),
  }));
}
