// The provider sets the name, logo, colour and support address of its portal.

import { DEFAULT_COLOUR, showBrand } from "../app/brand.js";
import { ApiError, get, send } from "../lib/api.js";
import { button, el, fill, heading, redraw, toast } from "../lib/dom.js";
import { PRODUCT } from "../lib/wording.js";
import { input, labelled } from "../parts/input.js";
import { failure } from "../parts/section.js";

/** Enough for a sharp logo on a printed statement. */
const [WIDTH_MAX, HEIGHT_MAX] = [640, 192];
/** The API's 128 KiB, in Base64. */
const URL_LENGTH_MAX = 174_000;

export default async function view() {
  /** @type {import("../lib/wording.js").StoredBrand} */
  const stored = await get("brand");
  const fields = [
    input({ key: "name", label: "Name", value: stored.name ?? "", placeholder: PRODUCT, help: `Your customers read it in the place of “${PRODUCT}”.` }),
    logoField(stored.logo),
    colourField(stored.colour),
    input({ key: "support", label: "Support address", value: stored.support ?? "", placeholder: "help@example.net", help: "A mail address, a web address or a phone number." }),
  ];
  const problem = el("div");
  const save = el("button", { class: "primary" }, "Save");
  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    fill(problem);
    for (const field of fields) field.showError(null);
    save.disabled = true;
    try {
      const values = await Promise.all(fields.map(async (it) => [it.key, await it.read()]));
      showBrand(await send("PUT", "brand", { body: Object.fromEntries(values) }));
      delete form.dataset.dirty;
      redraw();
      toast("The brand is saved.");
    } catch (error) {
      const [wrong] = (error instanceof ApiError && error.problem.fields) || [];
      const field = fields.find((it) => it.key === wrong?.path);
      if (field) field.showError(wrong.detail.replace(/^\w+: /, ""));
      else fill(problem, failure(error));
      save.disabled = false;
    }
  }
  /** @type {HTMLFormElement} */
  const form = el("form", { class: "card branding", onsubmit: submit, oninput: () => (form.dataset.dirty = "") }, fields.map((it) => it.node), problem, el("div", { class: "actions" }, save));
  return [heading("Brand", "It is shown at the sign-in, in the portal, and on statements that are not closed yet."), form];
}

/** @param {Maybe<string>} stored */
function colourField(stored) {
  const text = el("input", { value: stored, placeholder: DEFAULT_COLOUR, autocomplete: "off" });
  const picker = el("input", { type: "color", value: stored ?? DEFAULT_COLOUR, "aria-label": "Pick a colour" });
  picker.addEventListener("input", () => (text.value = picker.value));
  text.addEventListener("input", () => /^#[\da-f]{6}$/i.test(text.value) && (picker.value = text.value));
  const field = labelled("Colour", text, "For links, buttons and charts. It is darkened or lightened where text would be hard to read.");
  const row = el("div", { class: "actions" });
  text.replaceWith(row);
  row.append(text, picker);
  return { key: "colour", read: () => text.value, ...field };
}

/** @param {Maybe<string>} stored Its address, which the API takes for "keep it". */
function logoField(stored) {
  let logo = Promise.resolve(stored);
  const chooser = el("input", { type: "file", accept: "image/*" });
  const preview = el("div", { class: "actions" });
  const field = labelled("Logo", chooser, "PNG, JPEG, WebP or SVG. It is shown on white, and is also the tab's icon.");
  /** @param {Maybe<string>} src */
  const show = (src) => fill(preview, src && [el("img", { src, alt: "The logo" }), button("Remove the logo", remove)]);
  function remove() {
    logo = Promise.resolve(null);
    chooser.value = "";
    chooser.dispatchEvent(new Event("input", { bubbles: true }));
    show(null);
  }
  chooser.addEventListener("change", () => {
    const [file] = chooser.files ?? [];
    if (!file) return;
    const before = logo;
    field.showError(null);
    logo = rasterised(file).then(
      (url) => (show(url), url),
      () => {
        field.showError(`${file.name} can't be read as an image. Choose a PNG, JPEG, WebP or SVG file.`);
        chooser.value = "";
        return before;
      },
    );
  });
  chooser.after(preview);
  show(stored && `v1/brand/logo?at=${Date.now()}`);
  return { key: "logo", read: () => logo, ...field };
}

/**
 * An image's pixels as a `data:` URL. A browser runs no script of an SVG file that it draws, and none is in the result.
 * @param {File} file
 */
async function rasterised(file) {
  const image = new Image();
  image.src = await new Promise((resolve, reject) => {
    const reader = Object.assign(new FileReader(), { onload: () => resolve(String(reader.result)), onerror: reject });
    reader.readAsDataURL(file);
  });
  await image.decode();
  const fit = Math.min(WIDTH_MAX / image.width, HEIGHT_MAX / image.height);
  // Only a drawing gains by being enlarged. A photograph may have to shrink further.
  for (let scale = file.type === "image/svg+xml" ? fit : Math.min(1, fit); ; scale *= 0.8) {
    const canvas = el("canvas", { width: Math.ceil(image.width * scale), height: Math.ceil(image.height * scale) });
    const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
    context.imageSmoothingQuality = "high";
    context.drawImage(image, 0, 0, canvas.width, canvas.height);
    const url = canvas.toDataURL("image/png");
    if (url.length <= URL_LENGTH_MAX) return url;
  }
}
