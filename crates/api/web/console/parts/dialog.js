// A modal dialog with a few inputs. It stays open, with what was typed, until its request succeeds.

import { ApiError } from "../lib/api.js";
import { button, el, fill, newId, notice, prose, redraw, toast } from "../lib/dom.js";
import { withStepNumbers } from "../lib/format.js";
import { input } from "./input.js";
import { failure } from "./section.js";

/**
 * @template T
 * @typedef {object} Question
 * @property {string} title
 * @property {Child} [text]
 * @property {(import("./input.js").Input | false)[]} [inputs]
 * @property {string} verb
 * @property {boolean} [isDangerous]
 * @property {boolean} [mayCancel]
 * @property {(values: Record<string, string>, form: HTMLFormElement) => Promise<T>} submit
 */

/**
 * @template T
 * @param {Question<T>} question
 * @returns {Promise<T | null>} Null if it is cancelled.
 */
export function ask({ title, text, inputs = [], verb, isDangerous, mayCancel = true, submit }) {
  const fields = inputs.filter((it) => it !== false).map(input);
  const [problem, id] = [el("div"), newId()];
  const confirm = el("button", { class: isDangerous ? "danger" : "primary" }, verb);
  const buttons = el("div", { class: "actions" }, mayCancel && button("Cancel", () => dialog.close()), confirm);
  const form = el("form", { class: "stack" }, el("h2", { id }, title), text, fields.map((it) => it.node), problem, buttons);
  /** @type {HTMLDialogElement} */
  const dialog = el("dialog", { "aria-labelledby": id, "data-may-cancel": mayCancel }, form);
  document.body.append(dialog);
  dialog.showModal();
  // The browser would choose a link or a fold in the text.
  fields[0]?.control.focus({ preventScroll: true });
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      if (!mayCancel && dialog.returnValue !== "done") return dialog.showModal();
      dialog.remove();
      resolve(null);
    });
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      fill(problem);
      fields.forEach((it) => it.showError(null));
      confirm.disabled = true;
      try {
        const result = await submit(Object.fromEntries(fields.map((it) => [it.key, it.read()])), form);
        dialog.close("done");
        resolve(result);
      } catch (error) {
        const [wrong] = (error instanceof ApiError && error.problem.fields) || [];
        // A message about one input may begin with its key.
        const [, key, message] = /^`?(\w+)`?: (.*)/s.exec(wrong?.detail ?? (error instanceof Error ? error.message : "")) ?? [];
        const field = fields.find((it) => it.key === (wrong?.path ?? key));
        if (field) field.showError(message ?? wrong.detail);
        else fill(problem, failure(error));
        confirm.disabled = false;
        (field?.control ?? confirm).focus();
      }
    });
  });
}

/**
 * The warnings of a dry run, once they arrive. Until then, their dialog can't be confirmed.
 * @param {Promise<{warnings?: string[]}>} dryRun
 */
export function expectedWarnings(dryRun) {
  const node = el("div", { class: "stack", "aria-live": "polite" }, el("p", { class: "quiet" }, "Checking which calls need it…"));
  const disable = (/** @type {boolean} */ isDisabled) => node.closest("form")?.querySelector("button.danger")?.toggleAttribute("disabled", isDisabled);
  queueMicrotask(() => disable(true));
  /** @type {(lead: string, texts?: string[]) => void} */
  function show(lead, texts = []) {
    disable(false);
    if (texts.length) fill(node, el("p", {}, lead), texts.map((text) => notice("note", prose(withStepNumbers(text)))));
    else node.remove();
  }
  dryRun.then(
    ({ warnings }) => show("Once it is deleted:", warnings),
    (error) => show(error.status === 409 ? "It is in use:" : "It is not known which calls need it:", [error.message]),
  );
  return node;
}

/**
 * Reports that a change is made, with the warnings of its response.
 * @type {(done: string, response: any) => void}
 */
export const reportDone = (done, response) => toast([done, ...(response?.warnings ?? []).map((/** @type {string} */ text) => `Warning: ${withStepNumbers(text).replace(/^\S+ warning: |`/g, "")}.`)].join(" "));

/**
 * A button that asks, sends, and then draws the view again.
 * @type {(label: string, question: () => Omit<Question<unknown>, "verb"> & {verb?: string, done: string}, look?: string) => HTMLElement}
 */
export function action(label, question, look) {
  const act = async () => {
    const { done, ...rest } = question();
    const response = await ask({ verb: label, ...rest });
    if (response === null) return;
    reportDone(done, response);
    redraw();
  };
  return button(label, act, look);
}
