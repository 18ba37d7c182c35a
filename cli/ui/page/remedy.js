// The part of the panel with the policy that would allow a denied connection.
import { useRef, useState } from "./lib/hooks.js";
import { html } from "./common.js";

/** @typedef {{from: string[], to: string[], ports: string, family?: string, verdict: string}} Other */

/** @param {{others: Other[]}} props */
const Others = ({ others }) => others.length > 0 && html`<div class="notice others">
  It also changes these connections:
  <ul>${others.map((o) => html`<li>${o.from.join(", ")} → ${o.to.join(", ")} ${o.ports}${o.family && ` in ${o.family}`}: ${o.verdict}</li>`)}</ul>
</div>`;

/** @param {{yaml?: string, obstacles?: string[], notes?: string[], others?: Other[]}} remedy as RemedyFor in offer.go writes it */
export function Remedy({ yaml, obstacles, notes = [], others = [] }) {
  const [label, setLabel] = useState("Copy");
  const text = useRef(null);
  if (obstacles) return html`<section class="remedy"><h3>Adding an ordinary policy will not help</h3>${obstacles.map((o) => html`<p class="notice">${o}</p>`)}</section>`;
  if (!yaml) return null;
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(yaml);
      setLabel("Copied");
    } catch {
      getSelection()?.selectAllChildren(text.current);
      setLabel("Press Ctrl-C");
    }
  };
  return html`<section class="remedy">
    <div class="bar">
      <h3>${yaml.includes("\n---\n") ? "These policies would allow it" : "This policy would allow it"}</h3>
      <button class="set" aria-live="polite" onClick=${copy}>${label}</button>
    </div>
    <${Others} others=${others} />
    ${notes.map((note) => html`<p class="notice">Note: ${note}.</p>`)}
    <pre ref=${text}>${yaml}</pre>
  </section>`;
}
