// Saves files, and copies text.

import { request } from "./api.js";
import { button, el, toast } from "./dom.js";

/** @type {(name: string, content: Blob) => void} */
export function save(name, content) {
  const href = URL.createObjectURL(content);
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * A button that is disabled while its work runs. A failure is shown as a toast.
 * @type {(label: string, work: (progress: (text: string) => void) => Promise<unknown>) => HTMLElement}
 */
export function workButton(label, work) {
  const self = button(label, async () => {
    self.disabled = true;
    await work((text) => (self.textContent = text)).catch((error) => toast(error.message));
    Object.assign(self, { disabled: false, textContent: label });
  });
  return self;
}

/** @type {(label: string, name: string, address: string, query: Query) => HTMLElement} */
export const downloadButton = (label, name, address, query) =>
  workButton(label, async () => save(name, await (await request("GET", address, { query })).blob()));

/**
 * CSV (RFC 4180). Text that a spreadsheet would run as a formula gets `'` before it.
 * @param {Record<string, unknown>[]} rows
 * @param {string[]} last The columns that follow all others.
 */
export function csv(rows, last = []) {
  const keys = [...new Set(rows.flatMap(Object.keys))].filter((key) => !last.includes(key)).concat(last);
  const cell = (/** @type {unknown} */ value) => {
    const text = typeof value === "object" && value ? JSON.stringify(value) : String(value ?? "");
    const safe = /^\s*[=+\-@]|^[\t\r]/.test(text) && !/^[+-]?\d+(\.\d+)?$/.test(text) ? `'${text}` : text;
    return /[",;\t\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
  };
  const lines = [keys, ...rows.map((row) => keys.map((key) => row[key]))].map((it) => it.map(cell).join(",") + "\r\n");
  return new Blob(["\ufeff", ...lines], { type: "text/csv" });
}

/**
 * Text with a button that copies it.
 * @param {string} text
 */
export function copyable(text) {
  const shown = el("pre", {}, text);
  const copy = button("Copy", async () => {
    getSelection()?.selectAllChildren(shown);
    // Without HTTPS there is no Clipboard API.
    const isCopied = await (navigator.clipboard?.writeText(text).then(() => true, () => false) ?? document.execCommand("copy"));
    copy.textContent = isCopied ? "Copied" : "Press Ctrl+C";
  });
  return el("div", { class: "copyable" }, shown, copy);
}
