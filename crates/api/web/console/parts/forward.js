// A number's opening hours, and the switch that forwards it. Both are entries of its `forward`, so its delivery stays as it is.

import { Catalogue } from "../forms/catalogue.js";
import { targetInput } from "../forms/target.js";
import { ApiError, may, request, send } from "../lib/api.js";
import { badge, el, link, path } from "../lib/dom.js";
import { describeTarget, parseTarget, printTarget } from "../lib/targets.js";
import { action } from "./dialog.js";

/** @typedef {import("../lib/api.js").Resource} Resource */

/** @param {string} target */
const isForClosedHours = (target) => parseTarget(target).when.startsWith("outside ");

/** @type {(number: Resource) => string[]} */
const whenClosed = (number) => (number.forward ?? []).filter(isForClosedHours);

/** @type {(number: Resource) => string[]} */
const switched = (number) => (number.forward ?? []).filter((/** @type {string} */ target) => !isForClosedHours(target));

/**
 * Where the calls of a number go without a forward.
 * @param {Resource} number
 */
const describeDelivery = (number) => number.delivery?.map(describeTarget).join(", ") ?? "its trunk";

/**
 * Where the calls of a number go.
 * @param {Resource} number
 */
export function describeDestination(number) {
  const [forward, closed] = [switched(number), whenClosed(number)].map((targets) => targets.map(describeTarget).join(", "));
  return [forward ? [badge("Forwarded", "note"), " ", forward] : describeDelivery(number), closed && el("div", { class: "quiet unbroken" }, closed)];
}

/** @param {Resource} number */
export function forwardButton(number) {
  const { e164, trunk } = number;
  if (!may("admin") || !trunk) return null;
  if (switched(number).length) {
    return action("Switch back", () => ({
      title: `Stop forwarding ${e164}?`,
      text: el("p", {}, `Its calls then go to ${describeDelivery(number)} again.`),
      done: `${e164} is not forwarded.`,
      submit: () => store(e164, whenClosed),
    }));
  }
  return action("Forward", () => {
    const help = `Calls that can't be forwarded still go to ${describeDelivery(number)}. A call to a number is charged to this trunk.`;
    return {
      title: `Forward ${e164}`,
      inputs: [targetInput("forward", "Forward to", Catalogue.of({ trunk }), { hasWhen: true, help })],
      done: `${e164} is forwarded.`,
      submit: (values) => store(e164, (stored) => [values.forward, ...whenClosed(stored)]),
    };
  });
}

/** @param {Resource} number */
export function hoursButton(number) {
  const { e164, trunk } = number;
  if (!may("admin") || !trunk) return null;
  const [present, ...others] = whenClosed(number);
  // The dialog has room for one target.
  if (others.length) return link("Hours", path`numbers/${e164}/edit`, "button");
  return action("Hours", () => {
    const catalogue = Catalogue.of({ trunk });
    const target = present ? parseTarget(present) : null;
    /** @returns {[string, string][]} */
    const choices = () => [["", "None: always open"], ...catalogue.schedules.map((name) => /** @type {[string, string]} */ ([name, name]))];
    const schedule = catalogue.select(choices, target?.when.replace("outside ", "") ?? "");
    const closed = targetInput("forward", "While it is closed", catalogue, {
      value: target ? printTarget({ ...target, when: "" }) : "",
      isNeeded: () => !!schedule.value,
      help: `If that can't be reached, calls still go to ${describeDelivery(number)}. A call to a number is charged to this trunk.`,
    });
    return {
      title: `Opening hours of ${e164}`,
      text: el("p", {}, `While it is open, calls go to ${describeDelivery(number)}.`),
      inputs: [{ key: "schedule", label: "Schedule", help: "Its hours and holidays are under Schedules.", custom: { node: schedule, read: () => schedule.value } }, closed],
      verb: "Save",
      done: `The opening hours of ${e164} are saved.`,
      submit(values) {
        if (!values.schedule && !present) throw new Error("schedule: Choose a schedule. If there is none, add one under Schedules first.");
        const hours = values.schedule ? [`${values.forward} outside ${values.schedule}`] : [];
        return store(e164, (stored) => [...switched(stored), ...hours]);
      },
    };
  });
}

/** @type {(e164: string, forwardOf: (stored: Resource) => string[]) => Promise<unknown>} */
async function store(e164, forwardOf) {
  const address = path`numbers/${e164}`;
  const response = await request("GET", address, { query: { brief: true } });
  const stored = await response.json();
  const forward = forwardOf(stored);
  try {
    return await send("PUT", address, { body: { ...stored, forward }, headers: { "If-Match": response.headers.get("etag") ?? "" } });
  } catch (error) {
    if (!(error instanceof ApiError) || !forward.length || ![403, 422].includes(error.status)) throw error;
    throw new Error(`forward: ${error.problem.fields?.[0].detail ?? error.message.replace(`number ${e164}: `, "")}`, { cause: error });
  }
}
