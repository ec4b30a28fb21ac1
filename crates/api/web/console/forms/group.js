// The controls that choose groups, and the dialog that creates one or changes its strategy.

import { providerMay, request, send } from "../lib/api.js";
import { button, el, fill, path } from "../lib/dom.js";
import { STRATEGIES, strategyOf } from "../lib/targets.js";
import { ask } from "../parts/dialog.js";
import { announce } from "./part.js";

/** @typedef {import("./catalogue.js").Catalogue} Catalogue */

/**
 * One group, with its strategy.
 * @type {(value: string, catalogue: Catalogue) => HTMLSelectElement}
 */
export function groupSelect(value, catalogue) {
  /** @returns {import("./catalogue.js").Choice[]} */
  const groups = () => catalogue.groups.map((group) => [group.name, `${group.name}: ${strategyOf(group).toLowerCase()}`]);
  return catalogue.select(() => [["", "Choose one"], ...groups()], value);
}

/**
 * Changes the strategy of the chosen group, or creates a group while none is chosen.
 * @type {(list: HTMLInputElement | HTMLSelectElement, catalogue: Catalogue) => Child}
 */
export function groupButton(list, catalogue) {
  if (!providerMay("admin")) return null;
  const self = button("", async () => {
    const name = await (list.value ? changeStrategy(list.value, catalogue) : create(catalogue));
    if (!name) return;
    await catalogue.load({ tenant: catalogue.tenant });
    list.value = name;
    announce(list);
  }, "small");
  const relabel = () => (self.textContent = list.value ? "Change strategy" : "New group");
  relabel();
  list.addEventListener("input", relabel);
  return self;
}

/**
 * The groups of a member.
 * @type {(chosen: string[], catalogue: Catalogue, set: (value: unknown) => void) => HTMLElement}
 */
export function groupsControl(chosen, catalogue, set) {
  const node = el("div", { class: "choices", role: "group" });
  /** @param {string} name */
  function toggle(name) {
    chosen = chosen.includes(name) ? chosen.filter((other) => other !== name) : [...chosen, name];
    set(chosen.length ? chosen : undefined);
  }
  function draw() {
    const names = [...new Set([...catalogue.groups.map((group) => group.name), ...chosen])];
    const boxes = names.map((name) => el("label", {}, el("input", { type: "checkbox", checked: chosen.includes(name), onchange: () => toggle(name) }), name));
    fill(node, boxes.length ? boxes : el("span", { class: "quiet" }, "Choose a trunk whose customer has a group."));
  }
  draw();
  catalogue.addEventListener("change", draw);
  return node;
}

const STRATEGY = { key: "strategy", label: "Strategy", choices: Object.entries(STRATEGIES) };

/** @param {Catalogue} catalogue */
const create = ({ tenant }) =>
  ask({
    title: "New group",
    text: el("p", {}, "It is created at once. Then add its agents or PBXs under Groups."),
    inputs: [{ key: "name", label: "Name", required: true }, STRATEGY],
    verb: "Create",
    async submit({ name, strategy }) {
      const body = { name, strategy, tenant: tenant ?? undefined };
      await send("PUT", path`groups/${name}`, { body, headers: { "If-None-Match": "*" } }).catch((error) => {
        throw error.status === 412 ? new Error(`name: There is a group called ${name} already.`) : error;
      });
      return name;
    },
  });

/** @type {(name: string, catalogue: Catalogue) => Promise<Maybe<string>>} */
const changeStrategy = (name, { groups }) =>
  ask({
    title: `Strategy of ${name}`,
    text: el("p", {}, "It changes at once, wherever this group is a target."),
    inputs: [{ ...STRATEGY, value: groups.find((group) => group.name === name)?.strategy }],
    verb: "Change",
    async submit({ strategy }) {
      const stored = await request("GET", path`groups/${name}`, { query: { brief: true } });
      await send("PUT", path`groups/${name}`, { body: { ...(await stored.json()), strategy }, headers: { "If-Match": stored.headers.get("etag") ?? "" } });
      return name;
    },
  });
