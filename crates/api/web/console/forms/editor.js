// Edits one resource: a form, the difference, and then the change.

import { ApiError, find, isProvider } from "../lib/api.js";
import { el, fill, link, notice, prose, toast } from "../lib/dom.js";
import { label, withStepNumbers } from "../lib/format.js";
import { describeTarget } from "../lib/targets.js";
import { ask } from "../parts/dialog.js";
import { flowDrawing } from "../parts/flow-drawing.js";
import { failure } from "../parts/section.js";
import { table } from "../parts/table.js";
import { Catalogue } from "./catalogue.js";
import { Form, TARGET_LISTS, needsCatalogue } from "./form.js";
import { changedPaths, located, printed, setAt, shown, valueAt } from "./values.js";

/**
 * @typedef {import("../lib/api.js").Resource} Resource
 * @typedef {object} Options
 * @property {Api.Field[]} fields
 * @property {Record<string, string>} common
 * @property {string[]} [fixed]
 * @property {Resource} value
 * @property {boolean} isNew
 * @property {boolean} [isReadOnly]
 * @property {boolean} [marksWarnings] Whether the warnings about the stored value are shown at their fields at once.
 * @property {string} back The address to which Cancel leads.
 * @property {(value: Resource) => Resource} [body] What is sent, if that is not the value itself.
 * @property {(path: string) => string} [pathOf] The field for a path of the body.
 * @property {(body: string, isDryRun: boolean, value: Resource) => Promise<Api.Applied>} store
 * @property {() => Promise<Resource>} [reload] Reads what somebody else has stored meanwhile.
 * @property {(value: Resource) => unknown} done
 */

/** @param {Options} options */
export async function editor(options) {
  const { fields, common, fixed = [], isNew, isReadOnly } = options;
  let [base, value] = [options.value, structuredClone(options.value)];
  const [holder, problems] = [el("fieldset", { disabled: isReadOnly }), el("div", { class: "stack", tabindex: -1 })];
  const review = el("button", { class: "primary" }, "Review changes");
  const buttons = el("div", { class: "actions sticky" }, !isReadOnly && review, link(isReadOnly ? "Back" : "Cancel", options.back, "button"));
  const node = el("form", { class: "card stack editor", novalidate: true }, holder, problems, buttons);
  let form = await build();
  if (options.marksWarnings && !isNew && !isReadOnly) await markWarnings().catch((error) => fill(problems, failure(error)));

  async function markWarnings() {
    const { text, paths } = printed(value);
    for (const warning of (await options.store(text, true, value)).warnings) {
      const { path, text: message } = located(warning, paths);
      form.showError(path, message);
    }
  }

  async function build() {
    const catalogue = new Catalogue();
    if (needsCatalogue(fields)) await catalogue.load(value);
    let timer = 0;
    const hasProfile = fields.some((it) => it.key === "profile") || value.profile;
    const profile = hasProfile ? await find(`profiles/${encodeURIComponent(value.profile ?? "generic")}`) : null;
    /** @param {string} path */
    const onChange = async (path) => {
      node.toggleAttribute("data-dirty", changedPaths(base, value).length > 0);
      if (path === "fallout") catalogue.dispatchEvent(new Event("edit"));
      if ((path === "tenant" || path === "trunk") && needsCatalogue(fields)) {
        clearTimeout(timer);
        timer = window.setTimeout(() => catalogue.load(value), 300);
      }
      if (path === "profile") form = await build();
    };
    const built = new Form({ fields, value, common, fixed, profile: profile && { ...profile, name: undefined }, catalogue, onChange });
    fill(holder, built.node);
    return built;
  }

  /** Puts this form's changes on top of somebody else's. */
  async function rebase(/** @type {Resource} */ theirs) {
    const [mine, others, merged] = [changedPaths(base, value), changedPaths(base, theirs), structuredClone(theirs)];
    mine.forEach((path) => setAt(merged, path, valueAt(value, path)));
    [base, value] = [theirs, merged];
    form = await build();
    for (const path of mine.filter((it) => others.includes(it))) {
      form.showError(path, `Somebody else has set this to ${shown(valueAt(theirs, path)) || "its default"}. Yours would replace it.`);
    }
    fill(problems, failure(`Somebody else has changed ${others.join(", ") || "this"} meanwhile. The form now has their changes and yours: review them again.`));
  }

  /** @type {(error: unknown, paths: string[]) => Promise<void>} */
  async function report(error, paths) {
    if (error instanceof ApiError && error.status === 412 && options.reload) return rebase(await options.reload());
    const messages = (error instanceof ApiError && error.problem.problems) || (error instanceof Error ? error.message : String(error)).split("\n");
    const all = messages.map((it) => located(it, paths));
    const elsewhere = all.filter(({ path, text }) => !form.showError(options.pathOf?.(path) ?? path, text)).map((it) => it.text);
    fill(problems, failure(elsewhere.join("\n") || "Nothing was changed. Correct the marked fields."));
  }

  node.addEventListener("submit", async (event) => {
    event.preventDefault();
    const { text, paths } = printed(options.body?.(value) ?? value);
    form.clearErrors();
    fill(problems);
    review.disabled = true;
    try {
      const preview = await options.store(text, true, value);
      if (preview.results.every((it) => it.change === "unchanged")) return void fill(problems, notice("note", "Nothing is changed."));
      if (!(await confirmed(preview, isNew ? null : base, value, paths, common))) return;
      await options.store(text, false, value);
      node.removeAttribute("data-dirty");
      toast(isNew ? "Created." : "The change is applied.");
      options.done(value);
    } catch (error) {
      await report(error, paths).catch((it) => fill(problems, failure(it)));
      /** @type {HTMLElement} */ (node.querySelector("[aria-invalid]") ?? problems).focus();
    } finally {
      review.disabled = false;
    }
  });
  return node;
}

/**
 * The value of a setting as its form shows it. `written` is that value as a file has it.
 * @type {(key: string, written: string, resource: Resource) => string}
 */
function inWords(key, written, resource) {
  const value = valueAt(resource, key);
  if (written === "[]") return key === "delivery" ? "Those of its trunk" : "None";
  if (key in TARGET_LISTS) return (value ?? written.match(/[^"[\], ][^"]*(?=")/g) ?? [written]).map(describeTarget).join(", ");
  if (key === "account" && value) return value.map((/** @type {Resource} */ it) => it.username + (it.auth_username ? ` (${it.auth_username})` : "")).join(", ");
  if (key.startsWith("rates.")) return written.replace(/^\{ | \}$|"/g, "").replace(/(\w+) = /g, (_, name) => `${label(name)}: `);
  if (written === "true" || written === "false") return written === "true" ? "Yes" : "No";
  return /^\[?"[^\\]*$/.test(written) ? written.replace(/^\[|\]$|"/g, "") : written;
}

/**
 * Shows what would change, and asks.
 * @type {(preview: Api.Applied, old: Maybe<Resource>, value: Resource, paths: string[], labels: Record<string, string>) => Promise<Maybe<boolean>>}
 */
function confirmed({ results, warnings }, old, value, paths, labels) {
  const created = old ? null : value;
  const isSecret = (/** @type {string} */ key) => /(^|\.)(password|secret)$/.test(key);
  const differences = created
    ? changedPaths({}, created).map((key) => ({ key, old: null, new: isSecret(key) ? "***" : shown(valueAt(created, key)) }))
    : results.flatMap((it) => it.differences ?? []);
  const others = differences.filter(({ key }) => key !== "steps");
  /** @type {(caption: string, flow: Resource) => HTMLElement} */
  const picture = (caption, flow) => el("figure", { class: "picture stack" }, el("figcaption", {}, el("b", {}, caption)), flowDrawing(flow.steps ?? [], flow.fallout));
  const pictures = others.length < differences.length && el("div", { class: "pictures" }, old && picture("Now", old), picture("New", value));
  const list = (others.length > 0 || !pictures) && table("Changes", others, [
    ["Setting", ({ key }) => [labels[key] ?? key.replace(/T00:00:00\.000Z|\.000(?=Z)/, "").split(".").map(label).join(": "), isProvider() && el("div", { class: "quiet key" }, el("code", {}, key))], "text"],
    !!old && ["Now", (it) => it.old && el("del", {}, inWords(it.key, it.old, old)), "text"],
    ["New", (it) => it.new && el("ins", {}, inWords(it.key, it.new, value)), "text"],
  ]);
  // A warning may be about another resource, so it keeps its place unless that is a line of the request.
  const notes = warnings.map((it) => notice("note", prose(it.startsWith("body.json") ? located(it, paths).text : withStepNumbers(it))));
  return ask({ title: created ? "Create this?" : "Apply these changes?", text: [notes, list, pictures], verb: "Apply", submit: async () => true });
}
