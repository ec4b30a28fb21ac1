// Links to the consoles of the other nodes, for when the node of this page does not answer.

import { el } from "../lib/dom.js";

const isLoopback = (/** @type {string} */ host) => /^(localhost|127\.[\d.]+|\[::1\])$/.test(host);

/** @param {Maybe<Api.Status>} status The last one that the node has sent. A tenant's has no nodes. */
export function otherNodes(status) {
  const own = status?.nodes.find((node) => node.id === status.node)?.url;
  const links = (status?.nodes ?? []).flatMap(({ id, name, state, url }) => {
    if (!url || url === own || !URL.canParse(url) || ["dead", "stopped", "silent"].includes(state)) return [];
    const target = new URL(url);
    // Another machine's loopback address would lead to the reader's own machine.
    if (!/^https?:$/.test(target.protocol) || (isLoopback(target.hostname) && !isLoopback(location.hostname))) return [];
    const link = el("a", { href: target.href }, name ?? `node ${id}`);
    link.addEventListener("click", () => (link.hash = location.hash));
    return [link];
  });
  return links.length > 0 && el("div", {}, "Continue at another node: ", links.map((link, at) => [at > 0 && ", ", link]));
}
