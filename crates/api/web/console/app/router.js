// Opens the view that the address names.

import { noResponse } from "../lib/api.js";
import { el, fill, heading, link } from "../lib/dom.js";
import { failure, loading } from "../parts/section.js";
import { routes } from "./routes.js";

let leaving = new AbortController();
let failedImports = 0;

/** Whether a form has changes that are not applied. */
const isDirty = () => document.querySelector("form[data-dirty]") !== null;

/** @param {HTMLElement} main */
export function startRouter(main) {
  addEventListener("hashchange", (event) => {
    if (isDirty() && !confirm("Leave this form? Its changes are not applied.")) history.pushState(null, "", event.oldURL);
    else open(main, true);
  });
  addEventListener("redraw", () => open(main, true));
  addEventListener("beforeunload", (event) => isDirty() && event.preventDefault());
  open(main, false);
}

/** @type {(main: HTMLElement, movesFocus: boolean) => Promise<void>} */
async function open(main, movesFocus) {
  leaving.abort();
  const { signal } = (leaving = new AbortController());
  const [address, query] = location.hash.slice(1).split(/\?(.*)/);
  const parts = (address || "overview").split("/");
  markMenu(parts[0] === "new" ? parts[1] : parts[0]);
  document.querySelectorAll("dialog[data-may-cancel]").forEach((it) => it.remove());
  fill(main, loading());
  const content = await draw(parts, Object.fromEntries(new URLSearchParams(query)), signal).catch((error) => [
    heading("This view can't be shown"),
    failure(error, () => open(main, true)),
  ]);
  if (signal.aborted) return;
  fill(main, content);
  if (movesFocus) main.querySelector("h1")?.focus();
}

/** @type {(parts: string[], query: Page["query"], signal: AbortSignal) => Promise<Child>} */
async function draw(parts, query, signal) {
  const back = el("p", {}, link("Go to the overview", "overview"));
  for (const route of routes()) {
    const params = match(route.address.split("/"), parts);
    if (!params) continue;
    if (route.isAllowed === false) return [heading("Not allowed", "Your role does not include this view."), back];
    // A browser remembers a failed import by its URL.
    const module = await import(`../views/${route.view}.js${failedImports ? `?try=${failedImports}` : ""}`).catch(() => {
      failedImports += 1;
      throw noResponse("GET");
    });
    return module.default({ params, query, signal });
  }
  return [heading("Not found", "No view has this address."), back];
}

/** @type {(pattern: string[], parts: string[]) => Page["params"] | null} */
function match(pattern, parts) {
  if (pattern.length !== parts.length || pattern.some((it, at) => it[0] !== ":" && it !== parts[at])) return null;
  return Object.fromEntries(pattern.map((it, at) => [it.slice(1), decodeURIComponent(parts[at])]).filter((_, at) => pattern[at][0] === ":"));
}

/** @param {string} address */
function markMenu(address) {
  for (const item of document.querySelectorAll("nav.menu a")) {
    item.ariaCurrent = item.getAttribute("href") === `#${address}` ? "page" : null;
    if (item.ariaCurrent) item.scrollIntoView({ block: "nearest" });
  }
}
