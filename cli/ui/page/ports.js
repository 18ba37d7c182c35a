// Folds the many high ports of one pair of workloads, such as those of passive FTP, into a range.
import { pairName } from "./graph.js";

/**
 * @typedef {import("./graph.js").Edge} Edge
 * @typedef {{edge: Edge, first: number, last: number, protocol: string}} Span
 */

const lowestPort = 1024; // a lower one names its service
const widestGap = 4096; // between two ports of one range
const fewestPorts = 8;

/** @type {(edge: Edge) => Span | undefined} */
function spanOf(edge) {
  const [, first, last, protocol] = edge.port.match(/^(\d+)(?:-(\d+))?\/(\w+)$/) ?? [];
  if (Number(first) >= lowestPort) return { edge, first: Number(first), last: Number(last ?? first), protocol };
}

/** @type {(spans: Span[]) => Span[][]} the spans in groups that have no wide gap */
function runsOf(spans) {
  /** @type {Span[][]} */
  const runs = [];
  let reached = -Infinity;
  for (const span of spans.sort((a, b) => a.first - b.first || a.last - b.last)) {
    if (span.first - reached > widestGap) runs.push([]);
    runs[runs.length - 1].push(span);
    reached = Math.max(reached, span.last);
  }
  return runs;
}

/** @type {(run: Span[]) => Edge[]} */
function fold(run) {
  const hasRange = run.some((span) => span.last > span.first); // the history has met too many ports there
  if (run.length < (hasRange ? 2 : fewestPorts)) return run.map((span) => span.edge);

  const { edge, first, protocol } = run[0];
  const last = run.reduce((most, span) => Math.max(most, span.last), 0);
  return [{ ...edge, port: `${first}-${last}/${protocol}`, note: [`${run.length} folded`, edge.note].filter(Boolean).join(", ") }];
}

/**
 * Only edges with the same verdict are folded, so a denied port stays apart from allowed ones.
 * @type {(edges: Edge[]) => Edge[]}
 */
export function foldPorts(edges) {
  const others = [];
  /** @type {Map<string, Span[]>} */
  const groups = new Map();
  for (const edge of edges) {
    const span = spanOf(edge);
    if (!span) {
      others.push(edge);
      continue;
    }

    const key = JSON.stringify([pairName(edge), span.protocol, edge.outcome, edge.recorded, edge.note]);
    const group = groups.get(key) ?? [];
    group.push(span);
    groups.set(key, group);
  }
  return others.concat([...groups.values()].flatMap(runsOf).flatMap(fold));
}
