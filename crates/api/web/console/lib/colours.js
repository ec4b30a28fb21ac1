// Derives readable colours from the one that the provider has chosen.

/** @typedef {number[]} Rgb */

/** @type {(hex: string) => Rgb} */
const parse = (hex) => [1, 3, 5].map((at) => parseInt(hex.slice(at, at + 2), 16));

/** @type {(colour: Rgb) => string} */
const print = (colour) => "#" + colour.map((it) => it.toString(16).padStart(2, "0")).join("");

/** @type {(from: Rgb, to: Rgb, share: number) => Rgb} */
const mix = (from, to, share) => from.map((it, at) => Math.round(it + (to[at] - it) * share));

/** @param {Rgb} colour Its relative luminance, as WCAG 2 defines it. */
function luminance(colour) {
  const [red, green, blue] = colour.map((it) => it / 255).map((it) => (it <= 0.04045 ? it / 12.92 : ((it + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

/** @type {(a: Rgb, b: Rgb) => number} */
function contrast(a, b) {
  const [darker, lighter] = [luminance(a), luminance(b)].sort((x, y) => x - y);
  return (lighter + 0.05) / (darker + 0.05);
}

/** WCAG AA asks for 4.5. */
const CONTRAST_MIN = 4.6;

/** The light and the dark scheme of base.css: `--surface`, `--raised`, and the colour with the most contrast on them. */
const SCHEMES = [["#ffffff", "#eef2f0", "#000000"], ["#19201d", "#242d29", "#ffffff"]].map((it) => it.map(parse));

/**
 * The colour of links and buttons, and the tint behind them, for both schemes. The first is darkened or lightened no more than its text needs.
 * @param {string} hex
 */
export function accents(hex) {
  const colour = parse(hex);
  const [light, dark] = SCHEMES.map(([surface, raised, extreme]) => {
    const fill = mix(surface, colour, 0.12);
    const shades = Array.from({ length: 51 }, (_, step) => mix(colour, extreme, step / 50));
    const accent = shades.find((shade) => [surface, raised, fill].every((it) => contrast(shade, it) >= CONTRAST_MIN)) ?? extreme;
    return { accent: print(accent), fill: print(fill) };
  });
  return { accent: `light-dark(${light.accent}, ${dark.accent})`, fill: `light-dark(${light.fill}, ${dark.fill})`, onWhite: light.accent };
}
