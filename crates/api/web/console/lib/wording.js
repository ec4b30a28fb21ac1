// The provider's brand, and the API's texts as its customers read them.

/**
 * @typedef {Record<"name" | "logo" | "colour" | "support" | "support_url", Maybe<string>>} StoredBrand As the API has it.
 * @typedef {StoredBrand & {name: string}} Brand
 */

export const PRODUCT = "Banyan";

/** @type {Brand} It is loaded before anything is drawn. */
export const brand = { name: PRODUCT, logo: null, colour: null, support: null, support_url: null };

export const reader = { isStaff: false };

const COMMAND = "`banyan [^`]*`";
/** The forms in which a text names a command: in brackets, as the means of something, and in a clause of its own. */
const HINTS = [`\\s*\\([^()]*${COMMAND}[^()]*\\)`, `( with| for| by|, or use) ${COMMAND}`, `(^|[;:.] )[^;:.\\n]*${COMMAND}[^;.\\n]*`].map((it) => new RegExp(it, "g"));

/**
 * A call's reason. One about money is a whole sentence without the setting's key.
 * @param {string} reason
 */
export const plainReason = (reason) => reason.replace(/^tenant\.(credit|cap_per_\w+): /, "");

/**
 * A message or a help text. The customers of a provider with its own name have no use for hints at the command line.
 * @param {string} text
 */
export function branded(text) {
  if (reader.isStaff || brand.name === PRODUCT) return text;
  const withoutHints = HINTS.reduce((rest, hint) => rest.replace(hint, ""), text);
  // The names of header fields, such as Banyan-Signature, stay what they are on the wire.
  return withoutHints.replace(/(?<![\w-])Banyan(?![\w-])/g, () => brand.name);
}
