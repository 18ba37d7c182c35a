// The map of flows: it asks the server, and says what the answer lacks.
import { useMemo } from "./lib/hooks.js";
import { html, Missing, Pending, useAnswer } from "./common.js";
import { Coverage } from "./coverage.js";
import { Levels } from "./levels.js";
import { resultsOf, SettledSummary } from "./settled.js";
import { applySwitches, Switches } from "./switches.js";
import { UnappliedSummary, withEffects } from "./unapplied.js";

/** @type {(e: {flow: string, denied: string, audited: string}, notes: Record<string, Record<string, string>>) => object} its state, as edges.go writes it */
function stateOf({ flow, denied, audited }, { closed, unknown }) {
  if (closed?.[flow]) return { outcome: "closed", recorded: "denied", note: closed[flow] };
  if (unknown?.[flow]) return { outcome: "unknown" }; // its panel says why
  return { outcome: denied > 0 ? "denied" : audited > 0 ? "audit" : "allowed" };
}

export function MapView({ now }) {
  const { filter: q = "", since = "", namespace = "" } = now;
  const { data, error } = useAnswer("map", new URLSearchParams({ q, since, namespace }), 3000);
  const unapplied = useAnswer("unapplied", new URLSearchParams({ q, since }), 15_000);
  const settled = useAnswer("settled", new URLSearchParams({ since, namespace }), 60_000);
  const open = useAnswer("open", new URLSearchParams({ since }), 30_000);
  const results = useMemo(() => resultsOf(settled.data), [settled.data]);

  // The switches turn routine connections into marks, and say how many.
  const { edges, marks, kept } = useMemo(() => {
    const recorded = data?.edges.map((e) => ({ ...e, kind: data.routine[e.flow], ...stateOf(e, data) })) ?? [];
    return applySwitches(withEffects(recorded, unapplied.data), now);
  }, [data, unapplied.data, now.hide, now.ports, namespace, now.workload]);

  // A large map comes with only one namespace, and says nothing about the next level.
  if (!data || (data.only && data.only != namespace)) return html`<${Pending} error=${error} />`;

  const facts = { modes: data.modes, settled: results, open: open.error ? null : open.data?.workloads, hostNetwork: data.hostNetwork };
  const empty = "The history holds no such connection. New ones appear here.";
  return html`
    <${Switches} now=${now} marks=${marks} kept=${kept} />
    <${UnappliedSummary} ...${unapplied} />
    <${Levels} edges=${edges} marks=${marks} now=${now} facts=${facts} staged=${Boolean(unapplied.data)} empty=${empty} />
    <div class="record">
      <${Coverage} lines=${data.coverage} briefGaps=${data.briefGaps} ringOnly=${data.ringOnly} />
      ${!data.ringOnly && html`<${SettledSummary} ...${settled} />`}
    </div>
    <${Missing} nodes=${data.unavailableNodes} error=${error} />
    ${data.unreviewed > 0 && html`<p class="unreviewed muted">Some audited connections may be allowed by now; no agent has judged them again yet.</p>`}
    ${data.omittedFlows > 0 && html`<p class="notice">Some rarely used ports or pairs are left out. Type a filter to see them.</p>`}`;
}
