// The recordings in the storage.

import { find, isProvider } from "../lib/api.js";
import { heading, link, path, queryString } from "../lib/dom.js";
import { duration, time } from "../lib/format.js";
import { caller, outcomeBadge } from "../parts/call-parts.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { lateBadge, placeOf, size } from "../parts/recordings.js";
import { customerFilter, named } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  const { id, number, tenant, since, until } = page.query;
  const wanted = id ? { id, tenant } : { number, tenant, since, until: until && `${until}T23:59:59Z` };
  /** @param {string | undefined} after */
  async function load(after) {
    // The node searches a limited number of days or calls for each request.
    for (;;) {
      /** @type {Api.List<Api.Recording>} */
      const found = (await find("recordings", { ...wanted, after, limit: PAGE_ROWS })) ?? { items: [] };
      if (found.items.length || !found.next || page.signal.aborted) return found;
      after = String(found.next);
    }
  }
  return [
    heading("Recordings", "The newest first. Days are in UTC."),
    filters(page, [
      { key: "number", label: "Number", type: "search", placeholder: "+316*" },
      customerFilter(),
      { key: "since", label: "First day", type: "date" },
      { key: "until", label: "Last day", type: "date" },
      { key: "id", label: "Call's id" },
    ]),
    list(page, {
      name: "Recordings",
      load,
      none: "There is no recording yet. A trunk is recorded if it has the setting recording.file, and the nodes have a storage.",
      columns: [
        ["Call", (file) => [link(time(file.started_at) ?? file.id, path`recordings/${file.id}` + queryString(placeOf(file))), " ", lateBadge(file)], "text"],
        ["From", (file) => file.started_at && caller(file.from, file.to)],
        ["To", (file) => file.to, "wide"],
        ["Duration", (file) => file.started_at && duration((file.duration_ms ?? 0) / 1000), "number"],
        ["Outcome", (file) => file.outcome && outcomeBadge(file), "wide"],
        ["Day", (file) => file.day, "wide"],
        isProvider() && ["Customer", (file) => named("tenants", file.tenant), "wide"],
        ["Format", (file) => (file.file.endsWith(".wav") ? "WAV" : "Opus"), "wide"],
        ["Size", (file) => size(file.bytes), "number wide"],
      ],
    }),
  ];
}
