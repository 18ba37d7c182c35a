// Sums connections up to the cards and arrows of one level: all namespaces, one namespace or one workload.
import { count, fullName } from "./common.js";

/**
 * @typedef {{namespace: string, name: string}} Workload
 * @typedef {"cut" | "denied" | "unjudged" | "audit" | "allowed" | "closed"} Outcome
 *   cut and unjudged are about unapplied files, and closed is a denial that needs no action
 * @typedef {{source: Workload, destination: Workload, port: string, outcome: Outcome, flow: string, kind?: string, note?: string, recorded?: Outcome}} Edge
 *   kind says why it is routine, and note follows its port in the list
 * @typedef {{namespace?: string, workload?: string}} Scope
 * @typedef {{id: string, title: string, scope: Scope, members: Set<string>} & Record<Outcome, number>} Card
 * @typedef {{id: string, from: string, to: string, edges: Edge[], routine?: boolean}} Arrow
 * @typedef {{cards: Card[], arrows: Arrow[], edges: Edge[]}} Graph
 */

/** The namespace of outside addresses and DNS names, and that of nodes and API servers; as in menus.go. */
export const outside = "(outside)";
export const nodes = "(nodes)";

/** The namespace of pods whose labels their peer's node did not know. */
const unknownPods = "(unknown pods)";
const unknownPodName = /^(unknown|unknown-pod|unknown-peer-pod|init|identity \d+)$/;

/** @type {Outcome[]} */
export const outcomes = ["cut", "denied", "unjudged", "audit", "allowed", "closed"];

const noEdges = { cut: 0, denied: 0, unjudged: 0, audit: 0, allowed: 0, closed: 0 };

export const alphabetical = new Intl.Collator("en", { numeric: true }).compare;

/** @type {(w: Workload) => string | undefined} the other cluster of the mesh that runs it */
const peerOf = (w) => (w.namespace ? w.name.split("@")[1] : undefined);

/**
 * All workloads of a peer share one namespace, which menus.go knows too.
 * @param {Workload} w
 */
export function namespaceOf(w) {
  if (peerOf(w)) return `(cluster ${peerOf(w)})`;
  if (!w.namespace && unknownPodName.test(w.name)) return unknownPods;
  return w.namespace || (["host", "remote-node", "kube-apiserver"].includes(w.name) ? nodes : outside);
}

/** @type {(w: Workload) => string} its name within namespaceOf */
const memberName = (w) => (peerOf(w) ? `${w.namespace}/${w.name.split("@")[0]}` : w.name);

/** @param {Edge} e */
export const pairName = (e) => `${fullName(e.source)} → ${fullName(e.destination)}`;

/** @param {Edge} e */
export const edgeName = (e) => `${pairName(e)} ${e.port}`;

/** @type {(scope: Scope, w: Workload) => boolean} */
export const holds = ({ namespace, workload }, w) => !namespace || (namespaceOf(w) == namespace && (!workload || memberName(w) == workload));

/**
 * The menu is about the present, so an edge that unapplied files would change also has its recorded verdict.
 * @type {(e: Edge, verdict?: string) => boolean}
 */
export const hasVerdict = (e, verdict) => !verdict || e.outcome == verdict || e.recorded == verdict;

/** @type {(scope: Scope, e: Edge) => boolean} */
export const touches = (scope, e) => holds(scope, e.source) || holds(scope, e.destination);

/** @type {(card: Card, scope: Scope) => string} */
export function subtitle(card, scope) {
  if (card.scope.workload) return card.scope.namespace == scope.namespace ? "" : card.scope.namespace ?? "";
  if (scope.namespace && card.members.size <= 2) return [...card.members].sort().join(", ");
  return count(card.members.size, [outside, nodes, unknownPods].includes(card.title) ? "peer" : "workload");
}

/**
 * Around one workload, the ids of cards begin with "from" or "to", so a peer may have a card on each side.
 * @type {(all: Edge[], scope: Scope) => Graph}
 */
export function graphOf(all, scope) {
  const edges = all.filter((e) => touches(scope, e));
  /** @type {Map<string, Card>} */
  const cards = new Map();
  /** @type {Map<string, Arrow>} */
  const arrows = new Map();
  /** @type {(w: Workload, side: string) => Card} */
  const cardOf = (w, side) => {
    const namespace = namespaceOf(w);
    const workload = scope.workload || namespace == scope.namespace ? memberName(w) : "";
    const id = `${holds(scope, w) ? "in" : scope.workload ? side : "other"} ${namespace}/${workload}`;
    const card = cards.get(id) ?? { id, title: workload || namespace, scope: { namespace, workload }, members: new Set(), ...noEdges };
    cards.set(id, card);
    card.members.add(memberName(w));
    return card;
  };
  for (const e of edges) {
    const from = cardOf(e.source, "from");
    const to = cardOf(e.destination, "to");
    for (const card of new Set([from, to])) card[e.outcome]++;
    if (from == to && !scope.namespace) continue;
    const id = `${from.id} ${to.id}`;
    const arrow = arrows.get(id) ?? { id, from: from.id, to: to.id, edges: [] };
    arrows.set(id, arrow);
    arrow.edges.push(e);
  }
  // Nearly all pods ask the name servers, which would hide the shape of an application.
  const lookups = [...arrows.values()].filter((a) => a.edges.every((e) => e.outcome == "allowed" && e.port.startsWith("53/")));
  for (const a of lookups) a.routine = !scope.workload && lookups.length > 3 && lookups.length < arrows.size;
  /** @type {(a: {id: string}, b: {id: string}) => number} */
  const byId = (a, b) => alphabetical(a.id, b.id);
  return { edges, cards: [...cards.values()].sort(byId), arrows: [...arrows.values()].sort(byId) };
}
