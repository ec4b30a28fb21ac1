// The files of a call's recordings, each with its player, checksum and buttons.

import { client, isProvider, request, send } from "../lib/api.js";
import { badge, button, card, el, facts, fill, go, notice, path, queryString, redraw, toast } from "../lib/dom.js";
import { downloadButton, workButton } from "../lib/files.js";
import { duration, figure, time } from "../lib/format.js";
import { ask } from "./dialog.js";
import { named } from "./resources.js";
import { empty, failure, section } from "./section.js";

/** @param {number} bytes */
export const size = (bytes) => (bytes < 1e6 ? figure(Math.ceil(bytes / 1e3), "kB") : figure(bytes / 1e6, "MB", 1));

/** @param {Api.Recording} file */
export const lateBadge = ({ late_offset_ms }) => late_offset_ms !== null && badge(`late audio from ${duration(late_offset_ms / 1000)}`, "note");

/**
 * The parameters that name a file's folder.
 * @param {Api.Recording} file
 */
export const placeOf = ({ day, tenant_id }) => ({ day, tenant: tenant_id ?? "_provider" });

/** An audio element or a link sends the session's cookie, but can't send a token. */
const usesToken = () => client.me.kind === "token";

/**
 * @param {Page} page
 * @param {Query} query The call's `id`, and optionally `day` and `tenant`.
 * @param {string} [afterDeletion] The address to open then.
 */
export function recordingCards(page, query, afterDeletion) {
  if (!client.me.play_recordings && !client.me.delete_recordings) {
    return card("Recording", empty("Playing recordings is a right of its own. Ask an administrator for it."));
  }
  /** @type {() => Promise<Api.List<Api.Recording>>} */
  const load = () => send("GET", "recordings", { query, signal: page.signal });
  const none = () => card("Recording", empty("There is no file. It has been deleted, or the call has only just ended.", button("Look again", redraw)));
  return section(page, load, ({ items }) => (items.length ? items.map((file) => fileCard(file, page, afterDeletion)) : none()));
}

/** @type {(file: Api.Recording, page: Page, afterDeletion?: string) => HTMLElement} */
function fileCard(file, page, afterDeletion) {
  const address = path`recordings/${file.file}`;
  const query = placeOf(file);
  const verdict = el("div", { role: "status" });
  async function verify() {
    /** @type {Api.Checksum} */
    const { sha256, intact } = await send("GET", `${address}/checksum`, { query, signal: page.signal });
    if (intact) fill(verdict, notice("good", "The file is as it was written."));
    else if (intact === null) fill(verdict, notice("note", `No checksum was stored with it. Its SHA-256 is now ${sha256}`));
    else fill(verdict, notice("bad", `The file has changed since it was written. Its SHA-256 is now ${sha256}`));
  }
  async function remove() {
    const deleted = await ask({
      title: `Delete the recording of call ${file.id}?`,
      text: el("p", {}, `All its files${isProvider() && file.tenant ? ` for ${file.tenant}` : ""} are deleted. This can't be undone.`),
      verb: "Delete",
      isDangerous: true,
      submit: () => send("DELETE", path`recordings/${file.id}`, { query }),
    });
    if (!deleted) return;
    toast("The recording is deleted.");
    if (afterDeletion) go(afterDeletion);
    else redraw();
  }
  const details = facts([
    ["Call", file.started_at && [`${file.from || "anonymous"} → ${file.to}, `, time(file.started_at)]],
    ["File", [file.file, " ", lateBadge(file)]],
    ["Customer", isProvider() && named("tenants", file.tenant)],
    ["Stored", time(file.stored_at)],
    ["Size", size(file.bytes)],
    ["SHA-256", file.sha256 ? el("code", {}, file.sha256) : "none stored"],
  ]);
  const url = `v1/${address}${queryString(query)}`;
  const download = usesToken() ? downloadButton("Download", file.file, address, query) : el("a", { class: "button", href: url, download: file.file }, "Download");
  const source = async () => (usesToken() ? objectUrl(address, query, page.signal) : url);
  const { play_recordings: mayPlay, delete_recordings: mayDelete } = client.me;
  const buttons = [mayPlay && [download, workButton("Verify", verify)], mayDelete && file.late_offset_ms === null && button("Delete", remove, "risky")];
  return card("Recording", [mayPlay && player(source, page), details, verdict], buttons);
}

/**
 * Loads a whole file, and keeps it until the view is left.
 * @type {(address: string, query: Query, signal: AbortSignal) => Promise<string>}
 */
async function objectUrl(address, query, signal) {
  const url = URL.createObjectURL(await (await request("GET", address, { query, signal })).blob());
  signal.addEventListener("abort", () => URL.revokeObjectURL(url));
  return url;
}

/**
 * Playing is audited, so it takes a click.
 * @type {(source: () => Promise<string>, page: Page) => HTMLElement}
 */
function player(source, { signal }) {
  const problem = el("div");
  const play = workButton("Play recording", async () => {
    fill(problem);
    const onerror = () => {
      fill(problem, failure("The recording can't be played: its storage or your session has failed, or this browser lacks its format."));
      fill(controls, play);
    };
    const audio = el("audio", { controls: true, autoplay: true, src: await source(), "aria-label": "Recording of the call", onerror });
    signal.addEventListener("abort", () => audio.pause());
    fill(controls, audio);
    audio.focus();
  });
  const controls = el("div", { class: "actions" }, play);
  return el("div", { class: "stack" }, controls, problem);
}
