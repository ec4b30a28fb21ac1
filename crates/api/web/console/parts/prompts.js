// Listens to prompts, and uploads them.

import { isProvider, request, send } from "../lib/api.js";
import { button, path, toast } from "../lib/dom.js";
import { asWave } from "../lib/wave.js";
import { ask } from "./dialog.js";

/** One prompt is played at a time. */
let stopPlaying = () => {};
addEventListener("hashchange", () => stopPlaying());

/** @type {(prompt: () => Maybe<Api.Prompt> | undefined, look?: string) => HTMLButtonElement} */
export function listenButton(prompt, look) {
  const self = button("Listen", async () => {
    const [wasPlaying, chosen] = [self.textContent === "Stop", prompt()];
    stopPlaying();
    if (wasPlaying || !chosen) return;
    const audio = new Audio();
    let isStopped = false;
    const stop = () => {
      if (isStopped) return;
      isStopped = true;
      audio.pause();
      URL.revokeObjectURL(audio.src);
      self.textContent = "Listen";
    };
    stopPlaying = stop;
    self.textContent = "Stop";
    audio.addEventListener("ended", stop);
    try {
      const file = await (await request("GET", path`prompts/${chosen.name}`, { query: { tenant: chosen.tenant } })).blob();
      if (isStopped) return;
      audio.src = URL.createObjectURL(file);
      await audio.play();
    } catch (error) {
      if (!isStopped) toast(error instanceof Error ? error.message : String(error));
      stop();
    }
  }, look);
  return self;
}

/**
 * Asks for a file, and uploads it.
 * @param {Maybe<string>} tenant The customer that is suggested.
 * @returns {Promise<Maybe<Api.Prompt>>}
 */
export const uploadPrompt = (tenant) =>
  ask({
    title: "Upload a prompt",
    verb: "Upload",
    inputs: [
      { key: "file", label: "Sound file", type: "file", required: true, help: "WAV, MP3, or another format that this browser plays." },
      { key: "name", label: "Name", help: "Empty: the file's name. A prompt of that name is replaced." },
      isProvider() && { key: "tenant", label: "Customer", value: tenant ?? "", names: "tenants", help: "Empty: all customers." },
    ],
    async submit(values, form) {
      const [file] = form.querySelector("input")?.files ?? [];
      const body = await asWave(file);
      const name = values.name || (body === file ? file.name : file.name.replace(/(\.\w+)?$/, ".wav"));
      return send("POST", path`prompts/${name}`, { body, query: { tenant: values.tenant } });
    },
  });
