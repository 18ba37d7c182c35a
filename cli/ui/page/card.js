// What the map and the matrix say about a card.
import { count, html } from "./common.js";
import { Mode } from "./coverage.js";
import { alphabetical, isPseudo, nodes } from "./graph.js";
import { Letters } from "./marks.js";
import { SettledTag } from "./settled.js";

/**
 * @typedef {import("./graph.js").Card} Card
 * @typedef {import("./graph.js").Scope} Scope
 * @typedef {object} Facts what the server knows beside the connections; workloads are named namespace/name
 * @property {Record<string, string>} [modes] by namespace
 * @property {import("./settled.js").Results} [settled]
 * @property {string[] | null} [open] the workloads that all pods may call
 * @property {string[] | null} [hostNetwork] the workloads that a call from a node may stand for
 */

export const openMeaning = "all pods may call it";

const longTitle = 14; // letters
const keptEnd = 5; // letters of a long title, which often tell it from its neighbours

/** @type {(port: string) => string} */
export const shortPort = (port) => port.replace("/TCP", "");

/** @type {(card: Card, level: Scope) => boolean} whether it lies outside the cluster or the chosen namespace */
export const isForeign = ({ scope }, level) => (level.namespace ? scope.namespace != level.namespace : isPseudo(scope.namespace));

/** @type {(card: Card, level: Scope) => string} */
export const classOf = (card, level) => `${card.scope.workload ? "workload" : "namespace"} ${isForeign(card, level) ? "foreign" : ""}`;

/** @type {(card: Card, facts: Facts) => string} the workloads that may be behind the calls of nodes */
export function hostClients(card, { hostNetwork }) {
  if (card.scope.namespace != nodes || !card.isClient) return "";
  return (hostNetwork ?? []).map((workload) => workload.split("/")[1]).join(", ");
}

/** @type {(card: Card, level: Scope) => string} */
function subtitle(card, level) {
  const { namespace = "", workload } = card.scope;
  if (card.standsFor) return card.standsFor.map((name) => name.replace(`${level.namespace}/`, "")).join(", ");
  if (workload) return namespace == level.namespace ? "" : namespace;

  const isSummary = namespace.startsWith("(");
  if (!level.namespace && !isSummary) return "";
  if (card.members.size == 1) return [...card.members][0];
  return count(card.members.size, isPseudo(namespace) ? "peer" : "workload");
}

/** @param {{card: Card}} props */
function Title({ card: { title } }) {
  if (title.length <= longTitle) return html`<b><span>${title}</span></b>`;
  return html`<b class="long"><span>${title.slice(0, -keptEnd)}</span><span>${title.slice(-keptEnd)}</span></b>`;
}

/** @param {{card: Card}} props */
function Ports({ card }) {
  const [first, ...others] = [...card.ports].sort(alphabetical).map(shortPort);
  return first && html`<span class="allowed" title=${[first, ...others].slice(0, 20).join(", ")}>${first}${others.length > 0 && ` +${others.length}`}</span>`;
}

/** @param {{number: number, kind: string}} props */
const Alarm = ({ number, kind }) => number > 0 && html`<span class="alarm ${kind}" title=${count(number, `${kind} connection`)}>${number > 99 ? "99+" : number}</span>`;

/** @param {{card: Card}} props */
export const Alarms = ({ card }) => html`
  <${Alarm} number=${card.cut} kind="cut" /><${Alarm} number=${card.denied} kind="denied" /><${Alarm} number=${card.audit} kind="audited" />`;

/** @type {(card: Card, facts: Facts) => string[]} the open workloads of its namespace, or its own name if it is one */
export function openOf({ scope: { namespace, workload } }, { open }) {
  return (open ?? []).filter((name) => (workload ? name == `${namespace}/${workload}` : name.startsWith(`${namespace}/`)));
}

/** @param {{card: Card, facts: Facts}} props */
export function Tags({ card, facts }) {
  const open = openOf(card, facts);
  const mode = !card.scope.workload && facts.modes?.[card.title];
  return html`
    ${mode != "enforce" && html`<${Mode} mode=${mode} />`}
    ${open.length > 0 && html`<span class="open-tag" title=${open.slice(0, 10).map((name) => `${name}: ${openMeaning}`).join("\n")}>
      ${card.scope.workload ? "open" : `${open.length} open`}
    </span>`}`;
}

/**
 * Around one workload, the arrows have the ports and the verdicts, so its cards need neither.
 * @param {{card: Card, level: Scope, facts: Facts}} props
 */
export function CardFace({ card, level, facts }) {
  const clients = hostClients(card, facts);
  const remark = clients ? `or ${clients}` : subtitle(card, level);
  const ports = !level.workload && card.ports.size > 0 && html`<${Ports} card=${card} />`;
  const hasSecondLine = Boolean(remark || ports) || card.letters.size > 0;

  return html`
    <${Title} card=${card} />
    ${hasSecondLine && html`<div><small title=${remark || null}>${ports}${ports && remark && " · "}${remark}</small><${Letters} letters=${card.letters} /></div>`}
    <div class="tags"><${Tags} card=${card} facts=${facts} />${!level.workload && html`<${Alarms} card=${card} />`}</div>
    <${SettledTag} results=${facts.settled} scope=${card.scope} />`;
}
