// A number's opening hours, and the switch that forwards it. Both are entries of its `forward`, so its delivery stays as it is.
// An entry with `outside` belongs to "Hours", and all others to "Forward". Each puts a new entry first, where it takes effect.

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
 * The index of the entry for closed hours, or of a new one.
 * @param {Resource} number
 */
const placeOfHours = (number) => Math.max(0, (number.forward ?? []).findIndex(isForClosedHours));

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
  const hasHours = whenClosed(number).length > 0;
  if (switched(number).length) {
    return action("Switch back", () => ({
      title: `Stop forwarding ${e164}?`,
      text: el("p", {}, `Its calls then go to ${describeDelivery(number)} again.`, hasHours && " Its opening hours stay."),
      done: `${e164} is not forwarded.`,
      submit: () => store(e164, whenClosed),
    }));
  }
  return action("Forward", () => {
    const help = `Calls that can't be forwarded still go to ${describeDelivery(number)}. A call to a number is charged to this trunk.`;
    return {
      title: `Forward ${e164}`,
      text: el("p", {}, hasHours ? "Until you switch back, this comes before its opening hours." : "To forward it only while you are closed, use Hours."),
      inputs: [targetInput("forward", "Forward to", Catalogue.of({ trunk }), { conditions: ["during"], help })],
      done: `${e164} is forwarded.`,
      submit(values) {
        // A target that is typed as text can have any condition.
        if (isForClosedHours(values.forward)) throw new Error("forward: Set the target for closed hours with Hours.");
        return store(e164, (stored) => [values.forward, ...whenClosed(stored)]);
      },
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
    const whileOpen = [...switched(number).map(describeTarget), describeDelivery(number)].join(", or else ");
    const earlier = switched(number).slice(0, placeOfHours(number)).map(describeTarget).join(", ");
    const closed = targetInput("forward", "While it is closed", catalogue, {
      value: target ? printTarget({ ...target, when: "" }) : "",
      isNeeded: () => !!schedule.value,
      help: `If that can't be reached, calls still go to ${whileOpen}. A call to a number is charged to this trunk.`,
    });
    return {
      title: `Opening hours of ${e164}`,
      text: el("p", {}, `While it is open, calls go to ${whileOpen}.`, earlier && ` Until you switch back, the forward to ${earlier} also comes first while it is closed.`),
      inputs: [{ key: "schedule", label: "Schedule", help: "Its hours and holidays are under Schedules.", custom: { node: schedule, read: () => schedule.value } }, closed],
      verb: "Save",
      done: `The opening hours of ${e164} are saved.`,
      submit(values) {
        if (!values.schedule && !present) throw new Error("schedule: Choose a schedule. If there is none, add one under Schedules first.");
        const hours = values.schedule ? [`${values.forward} outside ${values.schedule}`] : [];
        return store(e164, (stored) => {
          const forward = switched(stored);
          forward.splice(placeOfHours(stored), 0, ...hours);
          return forward;
        });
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
