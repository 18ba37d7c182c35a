// Routine connections, which are a letter on a card in place of an arrow.
import { html } from "./common.js";

/** @typedef {import("./graph.js").Edge} Edge */

/** The kinds are those of routine.go, except that probes count as calls of nodes. */
export const kinds = [
  { kind: "dns", letter: "D", label: "DNS", meaning: "asks DNS" },
  { kind: "api", letter: "A", label: "API server", meaning: "calls the API server" },
  { kind: "scrapes", letter: "S", label: "Scrapes", meaning: "is scraped" },
  { kind: "nodes", letter: "N", label: "Nodes", meaning: "is probed, or talks with nodes" },
];

/** @type {(kind?: string) => string} */
export const switchOf = (kind = "") => (kind == "probes" ? "nodes" : kind);

/**
 * Returns the mark that a routine edge would be. It lies on the pod that asks, or on the one that is scraped or probed.
 * @type {(edge: Edge) => import("./graph.js").Mark | undefined}
 */
export function markOf(edge) {
  const { source, destination } = edge;
  const kind = switchOf(edge.kind);
  const isOnServer = (kind == "scrapes" || kind == "nodes") && destination.namespace != "";
  const on = isOnServer ? destination : source;

  const scrapesNode = kind == "scrapes" && !isOnServer;
  const letter = scrapesNode ? "N" : kinds.find((k) => k.kind == kind)?.letter;
  if (letter && on.namespace) return { edge, on, letter };
}

/** @param {{letters: Set<string>}} props */
export const Letters = ({ letters }) => html`<span class="letters">
  ${kinds.filter((k) => letters.has(k.letter)).map((k) => html`<i class="letter" title=${k.meaning}>${k.letter}</i>`)}
</span>`;
