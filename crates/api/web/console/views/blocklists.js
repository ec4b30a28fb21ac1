// The lists of blocked callers and destinations.

import { get, isProvider, may, send } from "../lib/api.js";
import { el, heading, notice, path, prose } from "../lib/dom.js";
import { figure } from "../lib/format.js";
import { compactNumber } from "../lib/targets.js";
import { action, ask } from "../parts/dialog.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { customerFilter } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  const { list: name = "callers", tenant, number } = page.query;
  const address = path`blocklists/${name}`;
  const about = el("span");
  /** @param {string | undefined} after */
  async function load(after) {
    /** @type {Api.List<{entry: string}> & {total: number}} */
    const found = await get(address, { tenant, number, after, limit: PAGE_ROWS });
    const whose = isProvider() ? `, for ${tenant ?? "all customers"}` : "";
    about.textContent = `${figure(found.total)} blocked ${name}${whose}. Emergency calls are never blocked.`;
    return found;
  }
  const add = action("Block a number", () => ({
    title: `Add to the blocked ${name}`,
    verb: "Block",
    inputs: [{ key: "entry", label: "Number or prefix", required: true, help: `${isProvider() && !tenant ? "An international number" : "A number"}, or a prefix with a star: \`+882*\`.` }],
    done: "It is blocked.",
    submit: ({ entry }) => send("PUT", `${address}/${encodeURIComponent(compactNumber(entry))}`, { query: { tenant } }),
  }), "primary");
  /** @param {{entry: string}} row */
  const remove = ({ entry }) =>
    action("Unblock", () => ({
      title: `Unblock ${entry}?`,
      done: `${entry} is unblocked.`,
      submit: () => send("DELETE", `${address}/${encodeURIComponent(entry)}`, { query: { tenant } }),
    }));
  return [
    heading("Block lists", about, may("admin") && [loadButton(address, tenant), add]),
    filters(page, [
      { key: "list", label: "List", choices: [["callers", "Callers"], ["destinations", "Destinations"]] },
      customerFilter(),
      { key: "number", label: "Matches the number", type: "search" },
    ], "Show"),
    list(page, { name: "Entries", load, none: "This list is empty.", columns: [["Entry", (it) => it.entry], may("admin") && ["", remove]] }),
  ];
}

/** @type {(address: string, tenant: string | undefined) => HTMLElement} */
const loadButton = (address, tenant) =>
  action("Load a file", () => ({
    title: "Load a file",
    verb: "Review changes",
    inputs: [
      { key: "file", label: "File", type: "file", required: true, help: "One entry in each row." },
      { key: "mode", label: "Its entries", choices: [["add", "are added"], ["remove", "are removed"], ["replace", "replace the list"]] },
      { key: "country_code", label: "Country code", help: "For entries without a plus, such as `+31`." },
      { key: "columns", label: "Columns", placeholder: "area_code=A,entry=B", help: "Empty: they are found by their headings and values." },
      { key: "skip_bad_rows", label: "Skip bad rows", type: "checkbox" },
    ],
    done: "The file is loaded.",
    async submit({ mode, country_code, columns, skip_bad_rows }, form) {
      const body = form.querySelector("input")?.files?.[0];
      const load = (/** @type {boolean} */ dry_run) => send("POST", address, { body, query: { tenant, mode, country_code, columns, skip_bad_rows, dry_run } });
      /** @type {{added: number, removed: number, skipped?: number, warnings?: string[]}} */
      const { added, removed, skipped, warnings = [] } = await load(true);
      const text = [...(skipped ? [`${figure(skipped)} bad row(s) are skipped.`] : []), ...warnings].map((line) => notice("note", prose(line)));
      return ask({ title: `Add ${figure(added)} entries and remove ${figure(removed)}?`, text, verb: "Apply", submit: () => load(false) });
    },
  }));
