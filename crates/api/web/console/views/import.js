// Imports a rate deck or a list of numbers or agents: the file, its columns, a preview, and then the change.

import { ApiError, noResponse, request } from "../lib/api.js";
import { badge, button, card, el, fill, go, heading, notice, path, prose, tile, toast } from "../lib/dom.js";
import { figure, label, time } from "../lib/format.js";
import { IMPORTS } from "../parts/import-options.js";
import { input, select } from "../parts/input.js";
import { failure } from "../parts/section.js";
import { table } from "../parts/table.js";

const BYTES_MAX = 32 << 20;

/** @param {Page} page */
export default function view(page) {
  const { what } = page.params;
  const { title, main, more, counts, about } = IMPORTS[what] ?? IMPORTS.rates;
  const [first, others] = [main, more].map((all) => all.map((it) => input({ ...it, value: page.query[it.key] })));
  const [columns, outcome, chosen] = [el("div"), el("div", { class: "stack", "aria-live": "polite" }), el("b", {}, "Drop a file here, or choose one")];
  const folded = el("details", {}, el("summary", {}, "More options"), el("div", { class: "filters" }, others.map((it) => it.node)));
  /** @type {File | undefined} */
  let file;
  /** @type {Record<string, string>} The roles that were set by hand, by column. */
  let roles = {};
  let running = new AbortController();

  let previewed = "";
  const read = () => Object.fromEntries([...first, ...others].map((it) => [it.key, it.read()]));

  /** @param {boolean} dry_run */
  async function run(dry_run) {
    running.abort();
    const { signal } = (running = new AbortController());
    const options = read();
    previewed = JSON.stringify(options);
    first[0].showError(what === "rates" && file && !options.tariff ? "Name the tariff." : null);
    if (!file || (what === "rates" && !options.tariff)) return void fill(outcome);
    const query = { ...options, dry_run, columns: Object.entries(roles).map(([column, role]) => `${role}=${column}`).join() };
    try {
      const result = await upload(what, file, query, signal, (progress) => signal.aborted || fill(outcome, progress));
      if (signal.aborted) return;
      if (!dry_run) {
        toast(`${file.name} is imported.`);
        if (what === "agents") return go("members");
        return what === "rates" ? go(path`tariffs/${options.tariff}`) : go("numbers", { trunk: options.trunk });
      }
      showColumns(result.file);
      fill(outcome, card("What will change", [preview(result, counts), el("div", { class: "actions" }, button("Import", () => run(false), "primary"))]));
    } catch (error) {
      if (signal.aborted) return;
      const problem = error instanceof ApiError ? error.problem : {};
      const lines = [problem.detail ?? String(error instanceof Error ? error.message : error), ...(problem.problems ?? []).slice(0, 20)];
      showColumns(problem.file);
      folded.open ||= lines.some((it) => /--(?!column|currency|amend|replace|country(?!-))/.test(it));
      fill(outcome, failure(lines.map(withLabels).join("\n"), problem.file ? undefined : () => run(true)));
    }
  }

  /** @param {Api.Reading | undefined} reading */
  function showColumns(reading) {
    if (!reading?.columns.length) return void fill(columns);
    /** @param {Api.Reading["columns"][number]} it */
    const role = ({ column, role }) => {
      const list = select(reading.roles.map((it) => [it, it === "e164" ? "Number" : label(it)]), roles[column] ?? role ?? "ignore");
      list.ariaLabel = `Role of column ${column}`;
      list.addEventListener("change", () => ((roles[column] = list.value), run(true)));
      return list;
    };
    const rows = table("Columns", reading.columns, [["Column", (it) => `${it.column} ${it.heading}`, "text"], ["Taken as", role], ["Examples", (it) => it.examples.join(" · "), "text"]]);
    const sheets = reading.sheets.length > 1 ? `, sheet ${reading.sheet ?? "none"} of ${reading.sheets.join(", ")}` : "";
    const summary = el("p", { class: "quiet" }, prose(`${reading.format}${sheets}; ${figure(reading.rows)} rows.`));
    fill(columns, card("Columns", [summary, rows, assumptions(reading)]));
  }

  /** @param {FileList | null | undefined} files */
  function take(files) {
    if (!files?.length) return;
    [file, roles, chosen.textContent] = [files[0], {}, files[0].name];
    picker.files = files;
    run(true);
  }
  /** @type {HTMLInputElement} */
  const picker = el("input", { type: "file", onchange: () => take(picker.files) });
  const ondrop = (/** @type {DragEvent} */ event) => (event.preventDefault(), take(event.dataTransfer?.files));
  const zone = el("label", { class: "drop", ondrop, ondragover: (/** @type {Event} */ event) => event.preventDefault() }, chosen, el("span", { class: "quiet" }, "CSV, XLSX or zip, up to 32 MiB"), picker);
  // A field reports its change only when it loses the focus, which may be after the preview.
  [...first, ...others].forEach((it) => it.control.addEventListener("change", () => previewed !== JSON.stringify(read()) && run(true)));
  return [
    heading(title, "Nothing changes until you press Import. The file is stored whole or not at all."),
    el("div", { class: "card stack" }, el("div", { class: "filters top" }, first.map((it) => it.node)), about && el("p", { class: "quiet" }, prose(about)), zone, folded),
    columns,
    outcome,
  ];
}

/**
 * What a deck's prices are taken to be, and why.
 * @param {Api.Reading} reading
 */
function assumptions({ assumptions: all = [] }) {
  if (all.length === 0) return null;
  return table("Assumptions", all, [
    ["Assumed", (row) => label(row.subject)],
    ["As", (row) => withLabels(row.value), "text"],
    ["Source", (row) => prose(withLabels(row.source)), "text"],
  ]);
}

/**
 * The API names the options of the command; this names the fields of the page.
 * @param {string} text
 */
const withLabels = (text) =>
  text
    .replace(/with --amend(?: or --replace)?/g, "under “Rates that the deck does not list”")
    .replace(/(?: --column \S+=[A-Z]+){2,}/g, (roles) => `${roles.replace(/ --column (\S+)=([A-Z]+)/g, (_, role, column) => ` ${column} as “${label(role)}”,`)} below “Taken as”`)
    .replace(/ with --column \S+, by its heading or its letter/g, " below “Taken as”")
    .replace(/with --column [\w:-]+=[A-Z]+(?:(?:,| or) (?:--column )?[\w:-]+=[A-Z]+)*/g, "below “Taken as”")
    .replace(/--([a-z-]+)/g, (_, key) => `“${label(key.replaceAll("-", "_"))}”`);

/** @type {(what: string, file: File, query: Query, signal: AbortSignal, show: (progress: Child) => void) => Promise<Api.Imported>} */
async function upload(what, file, query, signal, show) {
  if (file.size > BYTES_MAX) throw new Error("The file is larger than 32 MiB. Pack it as a zip archive.");
  /** @type {(step: string, value?: number, max?: number) => void} */
  const progress = (step, value, max) => show(el("label", { class: "card progress", "aria-busy": "true" }, `${label(step)}…`, el("progress", max ? { value, max } : {})));
  progress("sending");
  const response = await request("POST", path`import/${what}`, { body: file, query, signal, headers: { Accept: "application/x-ndjson" } });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    const chunk = await reader?.read().catch(() => null);
    if (!chunk || chunk.done) throw noResponse("POST");
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines.map((it) => JSON.parse(it))) {
      if (line.progress) progress(line.progress.step, line.progress.done, line.progress.total);
      else if (line.status) throw new ApiError(line.status, line);
      else return line;
    }
  }
}

/** @type {(result: Api.Imported, counts: string[]) => Child} */
function preview({ file, summary }, counts) {
  const isDeck = "rates" in summary;
  const text = (/** @type {string | string[] | null} */ it) => [it].flat().join(", ");
  const examples = table("Examples of the changes", summary.examples, [
    ["Change", (it) => badge(text(it.change), { new: "good", cheaper: "good", dearer: "note", removed: "bad", blocked: "bad" }[text(it.change)])],
    [isDeck ? "Prefix" : summary.examples[0]?.name ? "Agent" : "Number", (it) => text(it.prefix ?? it.e164 ?? it.name)],
    [isDeck ? "Destination" : "Trunk", (it) => text(isDeck ? it.destination : (it.trunk ?? "stock")), "text wide"],
    isDeck && ["Now", (it) => text(it.old), "number"],
    isDeck && ["New", (it) => text(it.new), "number"],
    isDeck && ["From", (it) => time(text(it.effective)) ?? "at once", "wide"],
    summary.examples.some((example) => example.band) && ["Time band", (example) => text(example.band)],
  ]);
  return [
    el("div", { class: "tiles" }, counts.map((it) => tile(label(it), figure(Number(summary[it]))))),
    [...file.problems.slice(0, 20).map((it) => `Skipped: ${it}`), ...file.warnings, ...summary.warnings].map((it) => notice("note", prose(withLabels(it)))),
    summary.examples.length > 0 && examples,
  ];
}
