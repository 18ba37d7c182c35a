// The map: namespaces, the workloads of one, or the peers of one workload, with a list of their connections.
import { useMemo, useState } from "./lib/hooks.js";
import { html, Missing, Pending, useAnswer } from "./common.js";
import { Connections } from "./connections.js";
import { Coverage, Mode } from "./coverage.js";
import { Drawing, scopeLink } from "./drawing.js";
import { graphOf, hasVerdict } from "./graph.js";
import { isCrowded } from "./places.js";
import { resultsOf, SettledSummary } from "./settled.js";
import { applySwitches, Switches } from "./switches.js";
import { UnappliedSummary, withEffects } from "./unapplied.js";

// The layouts of the levels that were visited, so that going back shows the same picture.
const layouts = new Map();

// drawingWidth leaves room for the list or the panel; see --side in style.css.
const drawingWidth = () => Math.max(780, Math.floor(innerWidth - Math.min(680, Math.max(400, 0.35 * innerWidth))) - 50);

const Trail = ({ namespace, workload, mode }) => html`<h2 class="trail">
  ${namespace ? html`<a href=${scopeLink({})}>All namespaces</a> › ` : "All namespaces"}
  ${workload ? html`<a href=${scopeLink({ namespace })}>${namespace}</a> › ${workload}` : namespace}
  <${Mode} mode=${mode} />
</h2>`;

// Levels shows the level of the edges that the state of the page has chosen.
export function Levels({ edges, now, empty, modes, settled, staged }) {
  const { namespace, verdict } = now;
  const scope = { namespace, workload: namespace && now.workload };
  const graph = useMemo(() => graphOf(edges.filter((e) => hasVerdict(e, verdict)), scope), [edges, namespace, scope.workload, verdict]);
  const [, redraw] = useState();
  const level = JSON.stringify([scope, verdict, now.filter, now.since, now.hide]);
  if (!layouts.has(level)) layouts.set(level, { places: new Map(), width: drawingWidth() });
  const arrow = graph.arrows.find((a) => a.id == now.arrow);
  return html`<div class="levels" key=${level}>
    <div class="chart">
      <div class="bar">
        <${Trail} ...${scope} mode=${modes?.[namespace]} />
        ${isCrowded(graph) && !scope.workload && html`<span class="muted">Point at a card to see its arrows.</span>`}
        <span class="legend">
          <span class="allowed">allowed</span><span class="denied">denied</span><span class="audit" title="denied, but let through">audit</span>
          ${graph.edges.some((e) => e.outcome == "closed") && html`<span class="closed" title="denied, but it needs no action">closed</span>`}
          ${staged && html`<span class="cut">would be cut</span><span class="unjudged">not judged</span>`}
        </span>
        <button title="Cards keep their places until you arrange them anew" onClick=${() => (layouts.delete(level), redraw({}))}>Arrange</button>
      </div>
      <div class="scroll map">${graph.cards.length == 0 ? html`<p class="empty">${empty}</p>` : html`
        <${Drawing} graph=${graph} scope=${scope} layout=${layouts.get(level)} edge=${now.flow && now.edge} arrow=${now.arrow} modes=${modes} settled=${settled} />`}</div>
    </div>
    <${Connections} edges=${(arrow ?? graph).edges} chosen=${now.flow && now.edge} ofArrow=${Boolean(arrow)} />
  </div>`;
}

/** @type {(e: {denied: string, audited: string}) => string} */
const outcomeOf = (e) => (e.denied > 0 ? "denied" : e.audited > 0 ? "audit" : "allowed");

/** @type {(note?: string) => object} the fields of a denied edge that needs no action for this reason */
const closedBy = (note) => (note ? { outcome: "closed", recorded: "denied", note } : {});

export function MapView({ now }) {
  const { filter: q = "", since = "", namespace = "" } = now;
  const { data, error } = useAnswer("map", new URLSearchParams({ q, since, namespace }), 3000);
  const unapplied = useAnswer("unapplied", new URLSearchParams({ q, since }), 15_000);
  const settled = useAnswer("settled", new URLSearchParams({ since, namespace }), 60_000);
  const results = useMemo(() => resultsOf(settled.data), [settled.data]);

  const { edges, hidden, kept } = useMemo(() => {
    const recorded = data?.edges.map((e) => ({ ...e, outcome: outcomeOf(e), kind: data.routine[e.flow], ...closedBy(data.closed?.[e.flow]) })) ?? [];
    return applySwitches(withEffects(recorded, unapplied.data), now);
  }, [data, unapplied.data, now.hide, now.ports]);
  if (!data) return html`<${Pending} error=${error} />`;

  const empty = hidden.length > 0 ? "The history holds no such connection that is not hidden." : "The history holds no such connection. New ones appear here.";
  return html`
    <${Switches} now=${now} hidden=${hidden} kept=${kept} />
    <${UnappliedSummary} ...${unapplied} />
    <${Levels} edges=${edges} now=${now} modes=${data.modes} settled=${results} staged=${Boolean(unapplied.data)} empty=${empty} />
    <${Coverage} lines=${data.coverage} ringOnly=${data.ringOnly} />
    ${!data.ringOnly && html`<${SettledSummary} ...${settled} />`}
    <${Missing} nodes=${data.unavailableNodes} error=${error} />
    ${data.unreviewed > 0 && html`<p class="unreviewed muted">Some audited connections may be allowed by now; no agent has judged them again yet.</p>`}
    ${data.omittedFlows > 0 && html`<p class="notice">Some rarely used ports or pairs are left out. Type a filter to see them.</p>`}`;
}
