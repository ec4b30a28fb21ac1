// The recordings of one call. It needs no call record.

import { heading, link, path } from "../lib/dom.js";
import { recordingCards } from "../parts/recordings.js";

/** @param {Page} page */
export default function view(page) {
  const { id } = page.params;
  const { day, tenant } = page.query;
  return [heading(`Recording ${id}`, day && `The call began on ${day} (UTC).`, link("Show the call", path`records/${id}`, "button")), recordingCards(page, { id, day, tenant }, "recordings")];
}
