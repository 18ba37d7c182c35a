// What the map can show: the time that it covers, and the modes of namespaces.
import { html } from "./common.js";

/** @type {Record<string, string>} */
const meanings = { audit: "Denied connections are let through", enforce: "Denied connections are dropped", mixed: "Some pods are audited, and some enforced" };

/** @param {{mode?: string}} props */
export const Mode = ({ mode }) => typeof mode == "string" && html`<span class="mode ${mode == "enforce" ? "" : "audit"}" title=${meanings[mode]}>${mode}</span>`;

/** @type {(text: string) => string} */
export const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** @param {{lines?: string[], briefGaps?: boolean, ringOnly?: string}} props the time and then the gaps, or the reason why there is no history */
export function Coverage({ lines = [], briefGaps, ringOnly }) {
  if (ringOnly) return html`<p class="coverage notice">Only the newest flows are shown, which may span just seconds: ${ringOnly}.</p>`;

  const [time, ...gaps] = lines.map(sentence);
  const listed = gaps.map((gap) => html`<div>${gap}</div>`);
  if (gaps.length == 0) return html`<div class="coverage muted">${time}</div>`;
  if (briefGaps) return html`<details class="coverage muted"><summary>${time}</summary>${listed}</details>`;
  return html`<div class="coverage notice"><div>${time}</div>${listed}</div>`;
}
