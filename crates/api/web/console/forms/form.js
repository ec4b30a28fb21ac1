// Builds a form from the declarations of a resource's settings. Its controls write into the resource.

import { isProvider } from "../lib/api.js";
import { button, el, fill, prose } from "../lib/dom.js";
import { label } from "../lib/format.js";
import { labelled, suggestions } from "../parts/input.js";
import { advice, control } from "./controls.js";
import { groupsControl } from "./group.js";
import { showAtPart } from "./part.js";
import { stepsControl } from "./steps.js";
import { memberTargetControl, targetsControl } from "./target.js";
import { setAt, valueAt } from "./values.js";

/** @typedef {import("../lib/api.js").Resource} Resource */

/** @type {Record<string, string>} Keys that name another resource, and its kind. */
const REFERENCES = { tenant: "tenants", trunk: "trunks", tariff: "tariffs", region: "regions", during: "schedules", outside: "schedules", base: "tariffs", band: "schedules" };

/** @type {Record<string, string>} The settings that are lists of targets, and their help. */
export const TARGET_LISTS = {
  forward: "Tried first. For opening hours, put the target for the closed hours here, as outside the schedule.",
  delivery: "Tried in order. Without any, calls go where those of its trunk go. For opening hours, leave it so, and use Hours in the list of numbers.",
  "delivery.targets": "Tried in order. A device is a telephone or PBX that registers with an account of the trunk. A group shares the calls among several, by its strategy.",
  "delivery.failover": "Tried when the trunk is unreachable, has a fault or is full.",
};

/** @type {Record<string, string>} Help in place of that which is written for files. */
const HELP = {
  name: "Letters, digits, dots and dashes, without spaces. It can't be changed later.",
  effective_from: "A date, such as 2027-01-08, or a time in UTC. Another date adds a rate, and the old one stays for its own period.",
  fallout: "The extension or queue of the PBX that gets a call when the steps are over. Empty: the call ends.",
};

/**
 * Whether any of these settings names flows, schedules, groups or prompts.
 * @param {Api.Field[]} fields
 */
export const needsCatalogue = (fields) => fields.some(({ key }) => key === "steps" || key === "groups" || key in TARGET_LISTS);

export class Form {
  /** @type {Map<string, (text: Maybe<string>) => void>} By path. */
  #errors = new Map();
  #options;

  /**
   * @param {object} options
   * @param {Api.Field[]} options.fields
   * @param {Resource} options.value
   * @param {Record<string, string>} options.common The labels of the settings that come first, by path.
   * @param {string[]} options.fixed The paths that can't be changed.
   * @param {Maybe<Resource>} options.profile Defaults that take precedence over the declared ones.
   * @param {import("./catalogue.js").Catalogue} options.catalogue
   * @param {(path: string) => void} options.onChange
   */
  constructor(options) {
    this.#options = options;
    const { fields, common } = options;
    /** @type {Map<string, Api.Field>} */
    const all = new Map();
    for (const field of fields) {
      if (field.input === "table") field.fields.forEach((it) => all.set(`${field.key}.${it.key}`, it));
      else all.set(field.key, field);
    }
    const drawn = (/** @type {string} */ path) => {
      const field = all.get(path);
      return field && this.#field(field, options.value, path, path, common[path]);
    };
    const rest = (/** @type {string} */ table) => [...all.keys()].filter((it) => !(it in common) && (it.includes(".") ? it.split(".")[0] : "") === table);
    const groups = [{ key: "", help: "" }, ...fields.filter((it) => it.input === "table")].map(({ key, help }) => {
      const paths = rest(key);
      const count = paths.filter((it) => valueAt(options.value, it) !== undefined).length;
      const summary = el("summary", {}, key ? label(key) : "General", count > 0 && el("span", { class: "badge" }, `${count} set`));
      return paths.length > 0 && el("details", {}, summary, help && el("p", { class: "quiet" }, prose(help)), paths.map(drawn));
    });
    const more = groups.some(Boolean) && el("div", { class: "more" }, el("h2", {}, "More settings"), groups);
    this.node = el("div", { class: "settings" }, Object.keys(common).map(drawn), more);
  }

  clearErrors() {
    this.#errors.forEach((show) => show(null));
    this.node.querySelectorAll(".error").forEach((error) => fill(error));
    this.node.querySelectorAll("[aria-invalid]").forEach((control) => control.removeAttribute("aria-invalid"));
  }

  /**
   * Shows a message at the field of a path, or at the nearest above it. Returns whether there is one.
   * @type {(path: string, text: string) => boolean}
   */
  showError(path, text) {
    if (showAtPart(this.node, path, prose(text))) return true;
    const show = this.#errors.get(path);
    show?.(text);
    return !!show || (path.includes(".") && this.showError(path.slice(0, path.lastIndexOf(".")), text));
  }

  /**
   * `path` leads from `table` to the value, and `whole` from the resource.
   * @type {(field: Api.Field, table: Resource, path: string, whole: string, name?: string) => HTMLElement}
   */
  #field(field, table, path, whole, name = label(field.key)) {
    const usual = valueAt(this.#options.profile, whole) ?? field.default;
    const set = (/** @type {unknown} */ value) => {
      setAt(table, path, value);
      this.#options.onChange(whole);
    };
    const special = { tables: () => this.#rows(field, valueAt(table, path) ?? [], whole, set), secret: () => secret(table, path, set) }[field.input];
    const { catalogue } = this.#options;
    let node;
    let help = `${HELP[whole] ?? field.help.replace("None:", "Empty:")} ${advice(field, usual)}`;
    if (whole === "name" && !isProvider()) help = field.help;
    if (whole === "steps") {
      node = stepsControl(table, catalogue, set);
      help = "";
    } else if (whole === "groups") {
      node = groupsControl(table.groups ?? [], catalogue, set);
      help = "It takes the calls of each queue, trunk and number that has one of these groups as a target.";
    } else if (whole === "target") {
      node = memberTargetControl(table.target ?? usual, catalogue, set);
      help = "A device that registers with the trunk, an address such as `201@192.0.2.10`, or a telephone number. With a SIP username of its own, leave it as it is.";
    } else if (whole in TARGET_LISTS) {
      node = targetsControl(whole, valueAt(table, path), usual ?? [], catalogue, set);
      help = TARGET_LISTS[whole];
    } else {
      node = special?.() ?? control(field, valueAt(table, path), usual, set);
    }
    if (this.#options.fixed.includes(whole)) node.setAttribute("disabled", "");
    if (field.required) node.ariaRequired = "true";
    const { node: row, showError } = labelled(name, node, help);
    if (node instanceof HTMLInputElement && REFERENCES[whole] && (isProvider() || whole === "trunk")) row.append(suggestions(node, REFERENCES[whole]));
    this.#errors.set(whole, showError);
    return row;
  }

  /** @type {(field: Api.Field, rows: Resource[], whole: string, set: (value: unknown) => void) => HTMLElement} */
  #rows(field, rows, whole, set) {
    const list = el("div", { class: "stack" });
    /** @type {(change: () => unknown) => void} */
    const rearrange = (change) => {
      change();
      set(rows.length ? rows : undefined);
      draw();
    };
    /** @type {(row: Resource, at: number) => HTMLElement} */
    const one = (row, at) => {
      const remove = el("div", { class: "actions" }, button("Remove", () => rearrange(() => rows.splice(at, 1))));
      return el("div", { class: "item" }, field.fields.map((it) => this.#field(it, row, it.key, `${whole}.${at}.${it.key}`)), remove);
    };
    const draw = () => fill(list, rows.map(one));
    draw();
    const add = button(`Add ${/^[aeiou]/.test(field.key) ? "an" : "a"} ${field.key}`, () => rearrange(() => rows.push({})));
    return el("div", { class: "stack", role: "group" }, list, el("div", { class: "actions" }, add));
  }
}

/**
 * A password. Left empty, the stored one stays.
 * @type {(table: Resource, path: string, set: (value: unknown) => void) => HTMLElement}
 */
function secret(table, path, set) {
  const isStored = valueAt(table, `${path}_stored`);
  const box = el("input", { type: "password", autocomplete: "new-password", placeholder: isStored && "Unchanged" });
  box.value = valueAt(table, path) ?? "";
  box.addEventListener("input", () => {
    setAt(table, `${path}_stored`, box.value ? undefined : isStored);
    set(box.value || undefined);
  });
  return box;
}
