// The flows, schedules, groups and prompts that a form offers. They follow the customer whose resource it edits.

import { client, find, get, isProvider } from "../lib/api.js";
import { el, fill, path } from "../lib/dom.js";

/** @typedef {[value: string, label: string]} Choice */

/** The most flows, schedules or groups that one request reads. Any other can be written as text. */
const LISTED_MAX = 500;

export class Catalogue extends EventTarget {
  /** @type {Maybe<string>} */
  tenant = null;
  /** @type {string[]} */
  flows = [];
  /** @type {string[]} */
  schedules = [];
  /** @type {{name: string, strategy?: string}[]} */
  groups = [];
  /** @type {Api.Prompt[]} */
  prompts = [];
  #loads = 0;

  /**
   * One that fills its lists when they have arrived.
   * @param {{trunk?: Maybe<string>}} resource
   */
  static of(resource) {
    const catalogue = new Catalogue();
    catalogue.load(resource);
    return catalogue;
  }

  /**
   * Reads what the tenant of a resource may name. A list that can't be read stays empty.
   * @param {{tenant?: Maybe<string>, trunk?: Maybe<string>}} resource
   */
  async load({ tenant, trunk }) {
    const load = (this.#loads += 1);
    const ofTrunk = async () => trunk && (await find(path`trunks/${trunk}`, { brief: true }).catch(() => null))?.tenant;
    const owner = client.me.tenant ?? (tenant || (await ofTrunk()) || null);
    const [flows, schedules, prompts, groups] = await Promise.all([names("flows", owner), names("schedules", owner), items("prompts", {}), groupsOf(owner)]);
    if (load !== this.#loads) return;
    // A flow without an owner plays the prompts of whichever customer is called.
    const playable = prompts.filter((prompt) => !owner || !prompt.tenant || prompt.tenant === owner);
    Object.assign(this, { tenant: owner, flows, schedules, groups, prompts: playable });
    this.dispatchEvent(new Event("change"));
  }

  /**
   * A list whose choices follow the catalogue. It keeps its value, also if that is not among them.
   * @type {(choices: () => Choice[], value: string) => HTMLSelectElement}
   */
  select(choices, value) {
    const list = el("select");
    const refill = (/** @type {string} */ chosen) => {
      const all = choices();
      if (!all.some(([known]) => known === chosen)) all.push([chosen, chosen]);
      fill(list, all.map(([word, label]) => el("option", { value: word, selected: word === chosen }, label)));
    };
    refill(value);
    this.addEventListener("change", () => refill(list.value));
    return list;
  }
}

/** @type {(kind: string, query: Query) => Promise<any[]>} */
const items = (kind, query) => get(kind, query).then((list) => list.items, () => []);

/**
 * The tenant's own, then those without an owner.
 * @type {(kind: string, tenant: Maybe<string>) => Promise<string[]>}
 */
async function names(kind, tenant) {
  const query = { brief: true, limit: LISTED_MAX };
  const [own, all] = await Promise.all([tenant ? items(kind, { ...query, tenant }) : [], isProvider() ? items(kind, query) : []]);
  return [...own, ...all.filter((resource) => !resource.tenant)].map((resource) => resource.name);
}

/**
 * A group without an owner serves only trunks without one.
 * @param {Maybe<string>} tenant
 */
async function groupsOf(tenant) {
  const groups = await items("groups", { brief: true, limit: LISTED_MAX, tenant });
  return groups.filter((group) => (group.tenant ?? null) === tenant);
}
