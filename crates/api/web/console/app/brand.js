// Puts the provider's name, logo, colour and support address on the page.

import { ApiError, attempt } from "../lib/api.js";
import { accents } from "../lib/colours.js";
import { el, fill } from "../lib/dom.js";
import { PRODUCT, brand } from "../lib/wording.js";

export { brand };

/** `--accent` of the light scheme. */
export const DEFAULT_COLOUR = "#126b4a";

let isLoaded = false;

export async function loadBrand() {
  if (isLoaded) return brand;
  try {
    showBrand(await (await attempt("GET", "brand")).json());
  } catch (error) {
    // A node of an earlier release has no such route, and then its cluster has no brand.
    if (!(error instanceof ApiError) || ![401, 403, 404].includes(error.status)) throw error;
    showBrand(brand);
  }
  isLoaded = true;
  return brand;
}

/** @param {import("../lib/wording.js").StoredBrand} stored */
export function showBrand(stored) {
  // The address is relative, as all others are. Its query makes the browser fetch a logo that has been replaced.
  const logo = stored.logo && `v1/brand/logo?at=${Date.now()}`;
  Object.assign(brand, stored, { name: stored.name ?? PRODUCT, logo });
  const root = document.documentElement;
  const colours = brand.colour ? accents(brand.colour) : null;
  for (const [property, value] of [["--accent", colours?.accent], ["--chart", colours?.accent], ["--accent-fill", colours?.fill]]) {
    root.style.setProperty(String(property), value ?? null);
  }
  root.toggleAttribute("data-branded", brand.name !== PRODUCT || !!logo);
  document.title = brand.name;
  document.querySelector("link[rel=icon]")?.setAttribute("href", logo ?? drawnIcon(colours?.onWhite ?? DEFAULT_COLOUR));
  for (const mark of document.querySelectorAll(".brand")) fill(mark, brandMark());
  for (const place of document.querySelectorAll("header .support")) fill(place, supportLink());
}

/** @param {string} colour The product's tree, or the first letter of the provider's name. */
function drawnIcon(colour) {
  const tree = `<path d='M3 12a9 8 0 0 1 18 0zM7 12v7M12 12v9M17 12v7' fill='none' stroke='${colour}' stroke-width='2.4' stroke-linecap='round'/>`;
  const letter = `<text x='12' y='18' text-anchor='middle' font-family='sans-serif' font-size='17' font-weight='700' fill='#fff'>&#${brand.name.codePointAt(0)};</text>`;
  const shape = brand.name === PRODUCT ? tree : `<rect width='24' height='24' rx='5' fill='${colour}'/>${letter}`;
  return `data:image/svg+xml,${encodeURIComponent(`<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 24 24'>${shape}</svg>`)}`;
}

/** The logo and the name, for an element of the class `brand`. */
export const brandMark = () => [brand.logo && el("img", { src: brand.logo, alt: "" }), el("span", {}, brand.name)];

/** A link to the provider's support, if it has an address. */
export function supportLink() {
  if (!brand.support_url) return null;
  const target = /^https?:/i.test(brand.support_url) ? "_blank" : null;
  return el("span", { class: "quiet" }, "Support: ", el("a", { href: brand.support_url, target, rel: "noreferrer" }, brand.support));
}
