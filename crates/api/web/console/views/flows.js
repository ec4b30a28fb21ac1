// The flows, and the prompts that they play.

import { get, isProvider, manages, may, send } from "../lib/api.js";
import { button, card, heading, path, redraw, toast } from "../lib/dom.js";
import { downloadButton } from "../lib/files.js";
import { duration } from "../lib/format.js";
import { describeStep } from "../lib/steps.js";
import { action, expectedWarnings } from "../parts/dialog.js";
import { filters, list } from "../parts/list.js";
import { listenButton, uploadPrompt } from "../parts/prompts.js";
import { SEARCH, addButton, customerFilter, editable, loadPage, named, withLimit } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";

/** @param {Page} page */
export default function view(page) {
  return [
    heading("Flows", withLimit("Announcements and menus. Choose one as the target of a number.", "flows"), addButton("Add a flow", "flows")),
    filters(page, [SEARCH, customerFilter()]),
    list(page, {
      name: "Flows",
      load: (after) => loadPage("flows", { search: page.query.search, tenant: page.query.tenant, after }),
      none: isProvider() || manages("flows") ? "There is no flow yet." : "You have no flow yet. Ask your provider for one.",
      columns: [
        ["Name", (it) => editable("flows", it.name)],
        isProvider() && ["Customer", (flow) => named("tenants", flow.tenant), "wide"],
        ["Steps", (flow) => flow.steps?.map((/** @type {object} */ step) => describeStep(step).title).join(" → "), "text"],
        ["Hands back to", (it) => it.fallout, "wide"],
      ],
    }),
    card("Prompts", section(page, () => get("prompts"), prompts), may("admin") && button("Upload", upload)),
  ];
}

/** @param {Api.List<Api.Prompt>} all */
function prompts({ items }) {
  if (!items.length) return empty("No prompt is uploaded.");
  /** @param {Api.Prompt} prompt */
  const buttons = ({ name, tenant, duration_ms }) => [
    listenButton(() => ({ name, tenant, duration_ms })),
    downloadButton("Download", name, path`prompts/${name}`, { tenant }),
    may("admin") && action("Delete", () => ({
      title: `Delete ${name}?`,
      text: expectedWarnings(send("DELETE", path`prompts/${name}`, { query: { tenant, dry_run: true } })),
      isDangerous: true,
      done: `${name} is deleted.`,
      submit: () => send("DELETE", path`prompts/${name}`, { query: { tenant } }),
    }), "risky"),
  ];
  return table("Prompts", items, [
    ["Name", (it) => it.name],
    isProvider() && ["Customer", (it) => named("tenants", it.tenant) ?? "all", "wide"],
    ["Length", (it) => duration(it.duration_ms / 1000), "number"],
    ["", buttons],
  ]);
}

async function upload() {
  if (!(await uploadPrompt(null))) return;
  toast("The prompt is on all nodes.");
  redraw();
}
