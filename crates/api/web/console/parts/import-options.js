// The options of an import. Those that the file usually decides are folded.

/** @typedef {import("./input.js").Input} Input */

/** @type {(...choices: (string | [string, string])[]) => Input["choices"]} */
const orDetected = (...choices) => [["", "From the file"], ...choices];

/** @type {Input[]} */
const LAYOUT = [
  { key: "sheet", label: "Sheet" },
  { key: "separator", label: "Separator", choices: orDetected(",", ";", "tab", "|") },
  { key: "encoding", label: "Encoding", placeholder: "windows-1252" },
  { key: "skip_bad_rows", label: "Skip bad rows", type: "checkbox" },
];

/** @type {Record<string, {title: string, main: Input[], more: Input[], counts: string[], about?: string}>} */
export const IMPORTS = {
  rates: {
    title: "Import a rate deck",
    main: [
      { key: "tariff", label: "Tariff", names: "tariffs", help: "It is created if it does not exist." },
      { key: "currency", label: "Currency", help: "Empty: that of the file or the tariff." },
      { key: "amend", label: "Rates that the deck does not list", choices: [["", "are removed"], ["true", "are kept"], ["false", "are removed, even by an amendment"]] },
      { key: "unblock", label: "Hand-made blocks", choices: [["", "are kept"], ["true", "are lifted"]] },
    ],
    more: [
      { key: "unit", label: "Unit", choices: orDetected(["whole", "Whole units a minute"], ["cents", "Cents a minute"], ["per-second", "Whole units a second"]) },
      { key: "date_order", label: "Date order", choices: orDetected(["dmy", "Day first"], ["mdy", "Month first"], ["ymd", "Year first"]) },
      { key: "decimal", label: "Decimal", choices: orDetected("point", "comma") },
      { key: "time_zone", label: "Time zone", placeholder: "UTC" },
      { key: "effective", label: "Effective", placeholder: "now, or 2027-01-01" },
      { key: "increments", label: "Increments", placeholder: "60/1" },
      { key: "country_code", label: "Country code", placeholder: "49, 1 or none" },
      { key: "origin_groups", label: "Origin group", placeholder: "Zone 1=41 44,Zone 2=90" },
      { key: "country_increments", label: "Country increments", placeholder: "52=60/60,55=30/6" },
      { key: "surcharges", label: "Surcharge", placeholder: "non-EEA=0.1" },
      { key: "minimum", label: "Minimum", help: "The minimum charge of rows without one." },
      { key: "setup", label: "Setup", help: "The set-up fee of rows without one." },
      { key: "ignore", label: "Ignore", help: "Sheets and lines of notes, separated by commas." },
      { key: "duplicates", label: "Duplicates", choices: [["", "Refuse"], "first", "last", "highest", "lowest"] },
      { key: "other_prices", label: "Other prices", choices: [["", "Warn"], "keep", "remove"], help: "Those by origin or time band, if an amendment has none." },
      ...LAYOUT,
      { key: "forget_options", label: "Forget options", type: "checkbox", help: "Those of the tariff's last import." },
    ],
    counts: ["new", "dearer", "cheaper", "blocked", "changed", "removed", "unchanged", "kept"],
  },
  numbers: {
    title: "Import numbers",
    main: [
      { key: "trunk", label: "Trunk", names: "trunks", help: "For rows that name none. Empty: they go into stock." },
      { key: "country", label: "Country", placeholder: "NL", help: "For numbers in national form." },
    ],
    more: LAYOUT,
    counts: ["new", "changed", "unchanged"],
  },
  agents: {
    title: "Import agents",
    main: [
      { key: "trunk", label: "Trunk", names: "trunks", help: "For rows that name none. Empty: your only trunk." },
      { key: "group", label: "Group", names: "groups", help: "For rows that name none." },
      { key: "time_zone", label: "Time zone", placeholder: "UTC", help: "In which their days begin." },
    ],
    more: LAYOUT,
    counts: ["new", "changed", "unchanged"],
    about: "Each row needs a `name`, and a `target` or a `username` and a `password`. It may have `groups`, `wrap_up` and `pause_after`.",
  },
};
