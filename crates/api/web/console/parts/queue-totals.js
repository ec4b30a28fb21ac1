// What became of the callers of all queues, for the overview. The sums are those of the view Queues.

import { get } from "../lib/api.js";
import { card, el, link, tile } from "../lib/dom.js";
import { figure, time } from "../lib/format.js";
import { abandonedAddress, periodOf } from "./queue-period.js";
import { section } from "./section.js";

/** The period of Queues for each of the overview's. The figures of queues are kept for only eight days. */
const PERIODS = { hour: "hour", day: "day", month: "week" };

/**
 * It is empty unless a queue has had a caller.
 * @type {(page: Page, period: import("./periods.js").Period) => HTMLElement}
 */
export function queueTotals(page, period) {
  const query = { period: PERIODS[period] };
  /** @returns {Promise<Api.QueueReport>} */
  function load() {
    const { since, until } = periodOf(query);
    return get("queues/figures", { since: since.toISOString(), until: until.toISOString() });
  }
  /** @param {Api.QueueReport} report */
  function draw({ items, since }) {
    if (!items.length) return null;
    /** @param {"offered" | "answered" | "abandoned"} key */
    const sum = (key) => items.reduce((total, queue) => total + queue[key], 0);
    const [offered, answered, abandoned] = [sum("offered"), sum("answered"), sum("abandoned")];
    const others = offered - answered - abandoned;
    const share = (/** @type {number} */ count) => figure((100 * count) / offered, "%", 1);
    const tiles = [
      tile("Callers", figure(offered), ["since ", time(since)]),
      tile("Answered", figure(answered), share(answered)),
      tile("Gave up", figure(abandoned), share(abandoned)),
      others > 0 && tile("Overflowed or ended", figure(others), share(others)),
    ];
    const links = [abandoned > 0 && link("Who gave up", abandonedAddress(periodOf(query), {}), "button"), link("Each queue", `queues?period=${query.period}`, "button")];
    return card("In queues", el("div", { class: "tiles" }, tiles), links);
  }
  return el("div", { class: "optional" }, section(page, load, draw, 10_000));
}
