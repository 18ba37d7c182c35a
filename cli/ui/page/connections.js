// The list beside the map: the connections of its level, the denied ones first.
import { useLayoutEffect, useMemo, useState } from "./lib/hooks.js";
import { count, fullName, html, link } from "./common.js";
import { alphabetical, edgeName, outcomes, pairName } from "./graph.js";
import { edgeLink } from "./links.js";

/** @typedef {import("./graph.js").Edge} Edge */

const batch = 200; // rows; scrolling to the end adds as many
const maxSorted = 20_000; // only a folder has more edges, and their order does not change

/** @type {Record<string, string>} */
const tallies = { cut: "would be cut", denied: "denied", unjudged: "not judged", unknown: "unknown", audit: "audited" };

/** @type {(e: Edge) => string} */
const keyOf = (e) => `${edgeName(e)} ${e.outcome} ${e.note}`;

/** @type {(e: Edge) => string} */
function remarks(e) {
  const all = [e.note, e.outcome == "audit" ? "audit" : tallies[e.outcome]].filter(Boolean);
  return all.length > 0 ? ` (${all.join(", ")})` : "";
}

/** @type {(edges: Edge[]) => Edge[]} */
const sorted = (edges) => (edges.length > maxSorted ? edges : edges.map((e) => ({ e, name: edgeName(e) })).sort((a, b) => alphabetical(a.name, b.name)).map(({ e }) => e));

/**
 * Returns a test for the edges that have all words of a search. An arrow in it separates the client's words from the server's.
 * @type {(search: string) => (e: Edge) => boolean}
 */
function finder(search) {
  const [before, after] = search.toLowerCase().split(/→|-?>/).map((side) => side.split(" ").filter(Boolean));
  /** @type {(text: string, words: string[]) => boolean} */
  const has = (text, words) => words.every((word) => text.toLowerCase().includes(word));

  // The holes of a block are no members of it.
  const namesOf = (/** @type {import("./graph.js").Workload} */ w) => [fullName(w), ...(w.members ?? []).map((m) => m.split(" ")[0])].join(" ");

  if (!after && before.length == 0) return () => true;
  if (!after) return (e) => has(`${namesOf(e.source)} ${namesOf(e.destination)} ${e.port}`, before);
  return (e) => has(namesOf(e.source), before) && has(`${namesOf(e.destination)} ${e.port}`, after);
}

/** @param {{edges: Edge[], chosen?: Edge, ofArrow: boolean}} props */
export function Connections({ edges, chosen, ofArrow }) {
  const [search, setSearch] = useState("");
  const [most, setMost] = useState(batch);
  /** @type {Edge[][]} */
  const groups = useMemo(() => {
    const isFound = finder(String(search));
    return outcomes.map((o) => sorted(edges.filter((e) => e.outcome == o && isFound(e))));
  }, [edges, search]);
  const found = groups.flat();
  // The panel pushes the list under the map.
  useLayoutEffect(() => void document.querySelector(".connections .selected")?.scrollIntoView({ block: "nearest" }), [chosen && keyOf(chosen)]);
  /** @param {{target: HTMLElement}} event */
  const onScroll = ({ target: list }) => list.scrollTop + 2 * list.clientHeight > list.scrollHeight && most < found.length && setMost(most + batch);
  return html`<section class="connections" aria-label="Connections">
    <div class="bar">
      <h2>${count(found.length, "connection")}${outcomes.map((o, i) => o in tallies && groups[i].length > 0 && html`,${" "}
        <span class=${o}>${groups[i].length.toLocaleString("en")} ${tallies[o]}</span>`)}</h2>
      ${ofArrow && html`<a href=${link({ arrow: "" })}>Show all</a>`}
      <input type="search" aria-label="Search connections" placeholder="Search, or web > db" onInput=${(/** @type {{target: HTMLInputElement}} */ e) => setSearch(e.target.value)} />
    </div>
    <ul onScroll=${onScroll}>${found.slice(0, most).map((e) => html`<li key=${keyOf(e)} class=${e.outcome in tallies ? "denials" : ""}>
      <a href=${edgeLink(e)} class=${e == chosen ? "selected" : ""} title=${pairName(e)}>
        <span class="pair"><span>${fullName(e.source)}</span>${" → "}<span>${fullName(e.destination)}</span></span> <span class=${e.outcome}>${e.port}${remarks(e)}</span>
      </a></li>`)}</ul>
  </section>`;
}
