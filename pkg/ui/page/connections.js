// The list beside the map: the connections of its level, the denied ones first.
import { useLayoutEffect, useMemo, useState } from "./lib/hooks.js";
import { count, html, link } from "./common.js";
import { alphabetical, edgeName, outcomes, pairName } from "./graph.js";
import { edgeLink } from "./links.js";

/** @typedef {import("./graph.js").Edge} Edge */

const batch = 200; // rows; scrolling to the end adds as many
const maxSorted = 20_000; // only a folder has more edges, and their order does not change

/** @type {Record<string, string>} */
const tallies = { cut: "would be cut", denied: "denied", unjudged: "not judged", audit: "audited" };

/** @type {(e: Edge) => string} */
function remarks(e) {
  const all = [e.note, e.outcome == "audit" ? "audit" : tallies[e.outcome]].filter(Boolean);
  return all.length > 0 ? ` (${all.join(", ")})` : "";
}

/** @type {(edges: Edge[]) => Edge[]} */
const sorted = (edges) => (edges.length > maxSorted ? edges : edges.map((e) => ({ e, name: edgeName(e) })).sort((a, b) => alphabetical(a.name, b.name)).map(({ e }) => e));

/** @param {{edges: Edge[], chosen?: string, ofArrow: boolean}} props */
export function Connections({ edges, chosen, ofArrow }) {
  const [search, setSearch] = useState("");
  const [most, setMost] = useState(batch);
  /** @type {Edge[][]} */
  const groups = useMemo(() => {
    const words = String(search).toLowerCase().split(" ").filter(Boolean);
    return outcomes.map((o) => sorted(edges.filter((e) => e.outcome == o && words.every((word) => edgeName(e).toLowerCase().includes(word)))));
  }, [edges, search]);
  const found = groups.flat();
  // The panel pushes the list under the map.
  useLayoutEffect(() => void document.querySelector(".connections .selected")?.scrollIntoView({ block: "nearest" }), [chosen]);
  /** @param {{target: HTMLElement}} event */
  const onScroll = ({ target: list }) => list.scrollTop + 2 * list.clientHeight > list.scrollHeight && most < found.length && setMost(most + batch);
  return html`<section class="connections" aria-label="Connections">
    <div class="bar">
      <h2>${count(found.length, "connection")}${outcomes.map((o, i) => o in tallies && groups[i].length > 0 && html`,${" "}
        <span class=${o}>${groups[i].length.toLocaleString("en")} ${tallies[o]}</span>`)}</h2>
      ${ofArrow && html`<a href=${link({ arrow: "" })}>Show all</a>`}
      <input type="search" aria-label="Search connections" placeholder="Search" onInput=${(/** @type {{target: HTMLInputElement}} */ e) => setSearch(e.target.value)} />
    </div>
    <ul onScroll=${onScroll}>${found.slice(0, most).map((e) => html`<li key=${edgeName(e)} class=${e.outcome in tallies ? "denials" : ""}>
      <a href=${edgeLink(e)} class=${edgeName(e) == chosen ? "selected" : ""} title=${pairName(e)}>
        <span>${pairName(e)}</span> <span class=${e.outcome}>${e.port}${remarks(e)}</span>
      </a></li>`)}</ul>
  </section>`;
}
