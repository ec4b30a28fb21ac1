// One call, in progress or past, with its SIP messages.

import { find, isProvider, may, now, send } from "../lib/api.js";
import { card, el, facts, heading, link, notice, path } from "../lib/dom.js";
import { downloadButton } from "../lib/files.js";
import { duration, figure, money, time } from "../lib/format.js";
import { describeTarget } from "../lib/targets.js";
import { brand } from "../lib/wording.js";
import { plainReason } from "../lib/wording.js";
import { audioCards, audioNotices } from "../parts/audio.js";
import { DIRECTIONS, callButtons, outcomeBadge, recordingBadge, stageBadge } from "../parts/call-parts.js";
import { timeline } from "../parts/call-steps.js";
import { action } from "../parts/dialog.js";
import { ladder } from "../parts/ladder.js";
import { recordingCards } from "../parts/recordings.js";
import { named } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";

/** An event for a part that the recording lacks, in seconds. */
const GAP = /^recording-gap:(\d+\.\d+)-(\d+\.\d+)$/;
/** The steps show its details. */
const TAKEN_OVER = /^(taken-over):.*/;

/** The reasons of a record that are no words for people. */
const REASONS = new Map([
  ["operator", "Hung up in the console, by a command or through the API"],
  ["cancelled", "The caller hung up before an answer"],
  ["node drains", "Its server was stopped for maintenance"],
  ["no quorum", "Its server had lost contact with the others"],
  ["media.timeout", "No audio arrived for too long"],
  ["media.codecs", "The two sides have no codec in common"],
  ["timers.session", "The session was not refreshed in time"],
  ["delivery.max_duration", "It reached the longest duration that is allowed"],
  ["tenant.credit", "The balance was used up"],
]);

const NOT_KEPT = "Its messages are no longer kept. With trace.file, they outlast a node's crash; with a trunk's trace = disk, later calls too.";
const NO_BEGINNING = "The first messages are missing. They were lost with their node, or later calls have overwritten them.";
const NOT_SHOWN = "Only recent messages to and from your own devices are shown. A call that reached none of them has none.";

/** @param {Page} page */
export default async function view(page) {
  const { id } = page.params;
  /** @type {Maybe<Api.Call>} */
  const live = await find(path`calls/${id}`);
  /** @type {Maybe<Api.Cdr>} */
  const record = live ? null : await find(path`cdrs/${id}`);
  const call = live ?? record;
  if (!call) return [heading("Call"), empty("No call has this id. If it has just ended, its record follows within a second.")];
  const pcap = downloadButton("Download pcap", `${id}.pcapng`, path`trace/${id}`, { format: "pcapng" });
  const messages = (/** @type {Maybe<{messages: Api.Message[], calls: {lacks_beginning: boolean}[]}>} */ trace) =>
    trace ? [trace.calls.some((it) => it.lacks_beginning) && notice("note", NO_BEGINNING), ladder(trace.messages)] : empty(isProvider() ? NOT_KEPT : NOT_SHOWN);
  const state = () => (record ? Promise.resolve(record) : current(id));
  return [
    heading(`${call.from || "anonymous"} → ${call.to}`, `${DIRECTIONS[call.direction]} call ${id}`, pcap),
    section(page, state, (it) => it && ("seq" in it ? past(it, page) : inProgress(it)), live ? 2000 : undefined),
    live && liveSteps(live, page),
    card("SIP messages", section(page, () => find(path`trace/${id}`), messages, live ? 5000 : undefined)),
  ];
}

/** @type {(id: string) => Promise<Maybe<Api.Call | Api.Cdr>>} */
const current = async (id) => (await find(path`calls/${id}`)) ?? find(path`cdrs/${id}`);

/** @type {(call: Api.Call, page: Page) => Child} */
function liveSteps(call, page) {
  // With the time in it, the data changes and the bars grow.
  /** @type {() => Promise<{steps?: Api.CallStep[], at: number}>} */
  const load = async () => ({ ...(await find(path`calls/${call.id}/steps`)), at: now() });
  return section(page, load, ({ steps }) => !!steps?.length && card("Steps", timeline(steps, call)), 2000);
}

/** @param {Api.Call} call */
function inProgress(call) {
  const details = facts([
    ["State", stageBadge(call)],
    ["Recording", call.recording ? recordingBadge(call) : "off"],
    ["Started", time(call.started_at)],
    ["Answered", (call.stage ?? call.state) === "answered" && time(call.answered_at)],
    ["Trunk", named("trunks", call.trunk)],
    ["Carrier", isProvider() && named("gateways", call.gateway)],
  ]);
  const media = call.state === "answered" && may("operate") && el("div", { class: "actions" }, mediaButtons(call));
  return card("In progress", [details, media], callButtons(call));
}

/** @param {Api.Call} call */
function mediaButtons({ id, from, to, recording, on_hold }) {
  /** @type {(label: string, address: string, done: string, fixed: object, inputs?: import("../parts/input.js").Input[]) => HTMLElement} */
  const order = (label, address, done, fixed, inputs) =>
    action(label, () => ({
      title: label,
      text: el("p", {}, `The call from ${from || "anonymous"} to ${to}.`),
      inputs,
      done,
      submit: (values) => send("POST", path`calls/${id}/${address}`, { body: { ...fixed, ...Object.fromEntries(Object.entries(values).filter(([, value]) => value !== "")) } }),
    }));
  /** @type {import("../parts/input.js").Input} */
  const leg = { key: "leg", label: "To whom", choices: [["caller", "The caller"], ["callee", "The callee"]] };
  return [
    !on_hold && order("Hold", "hold", "The party is on hold.", { action: "start" }, [
      { ...leg, label: "Who waits" },
      { key: "music", label: "Music", placeholder: "waiting.wav", help: "A prompt. Without one, the ringing tone is played." },
    ]),
    on_hold && order(`Take the ${on_hold} off hold`, "hold", "The hold has ended.", { action: "stop" }),
    !recording && order("Start recording", "recording", "The recording is starting.", { action: "start" }),
    recording === "on" && order("Pause recording", "recording", "The recording is pausing.", { action: "pause" }),
    recording === "paused" && order("Resume recording", "recording", "The recording is resuming.", { action: "resume" }),
    !on_hold && order("Play a prompt", "play", "The prompt is starting.", {}, [{ key: "prompt", label: "Prompt", required: true, placeholder: "welcome.wav" }, leg]),
    order("Send digits", "digits", "The digits are being sent.", {}, [{ key: "digits", label: "Digits", required: true, placeholder: "12#" }, { ...leg, value: "callee" }]),
    order("Start a stream", "stream", "The stream is starting.", { action: "start" }, [
      { key: "url", label: "WebSocket URL", required: true, placeholder: "wss://HOST/PATH", help: "It gets the call's audio." },
    ]),
    order("Stop the stream", "stream", "The stream is stopping.", { action: "stop" }),
  ];
}

/** @param {string} event */
function gap(event) {
  const [from, to] = (GAP.exec(event) ?? []).slice(1).map((it) => Math.round(1000 * Number(it)));
  const clock = (/** @type {number} */ ms) => `${duration(Math.floor(ms / 1000))}.${String(ms % 1000).padStart(3, "0")}`;
  return `${clock(from)} to ${clock(to)} (${(to - from) / 1000}\u00a0s)`;
}

/** @type {(it: Api.Cdr, page: Page) => Child} */
function past(it, page) {
  const summary = facts([
    ["Outcome", [outcomeBadge(it), it.answered_by && ` by ${describeTarget(it.answered_by)}`]],
    ["Waited", it.wait_ms ? duration(it.wait_ms / 1000) : null],
    ["SIP status", it.sip_status],
    ["Reason", it.reason && (REASONS.get(it.reason) ?? plainReason(it.reason))],
    ["Started", time(it.started_at)],
    ["Duration", `${duration(it.duration_ms / 1000)}, ended by ${it.hangup_by === "system" ? brand.name : `the ${it.hangup_by}`}`],
    ["Trunk", named("trunks", it.trunk)],
    ["Carrier", isProvider() && named("gateways", it.gateway)],
    ["Linked call", it.linked_id && link(it.linked_id, path`records/${it.linked_id}`)],
    ["Events", [...new Set(it.events.filter((event) => !GAP.test(event)).map((event) => event.replace(TAKEN_OVER, "$1")))].join(", ")],
    ["Recording gaps", it.events.filter((event) => GAP.test(event)).map(gap).join("\n")],
  ]);
  const figures = facts([
    ["Destination", it.destination],
    ["Price", money(it.amount, it.currency) ?? "none"],
    ["Billed", figure(it.billed_s, "s")],
    ["Time band", it.band],
    ["Cost", money(it.cost, it.cost_currency)],
    ["MOS", figure(it.mos, "", 1)],
    ["Codec", it.codec_a],
    [it.events.some((event) => TAKEN_OVER.test(event)) ? "Packets lost since the takeover" : "Packets lost", figure(it.packets_lost)],
  ]);
  return [
    audioNotices(it),
    it.warnings.map((text) => notice("note", text)),
    el("div", { class: "columns" }, card("Summary", summary), card("Price and quality", figures)),
    !!it.steps?.length && card("Steps", timeline(it.steps, it)),
    audioCards(it),
    it.events.includes("recorded") && recordingCards(page, { id: it.id }),
  ];
}
