// The policies in force, the pods that they select, and the effect of a change.
import { baseName, Chips, count, fullName, html, link, Listing, Missing, Panel, Pending, place, useAnswer, viewLink } from "./common.js";
import { Editor } from "./editor.js";
import { shared } from "./server.js";

/** @param {{policy: {yaml: string}}} props */
const ReadOnly = ({ policy }) => html`
  <h3>YAML</h3>
  <pre>${policy.yaml}</pre>
  <p class="muted">The UI in the cluster cannot try a change. Save your edit in a folder, and run: weir policy diff --live FOLDER</p>`;

function Policy({ policy: p, silent }) {
  const most = 50;
  const pods = p.pods.slice(0, most).map((name) => html`<a href=${viewLink("endpoints", { endpoint: name })}>${name}</a>`);
  return html`
    <p class="place">${place(p.file, p.line)}</p>
    <p><a href=${viewLink("flows", { namespace: "", verdict: "", filter: `--policy ${p.id}` })}>Show the flows that it decided</a></p>
    <h3>Selects ${count(p.pods.length, "pod")}${silent.length > 0 && ` on the nodes that answer; those of ${silent.join(", ")} are missing`}</h3>
    <${Chips} items=${p.pods.length > most ? [...pods, "…"] : pods} />
    ${p.yaml && html`<${shared ? ReadOnly : Editor} policy=${p} />`}`;
}

export function Policies({ id }) {
  const { data, error } = useAnswer("policies", id, 5000);
  if (!data) return html`<main><${Pending} error=${error} /></main>`;
  const chosen = data.policies.find((p) => p.id == id);
  const silent = data.unavailableNodes;
  const cells = (p) => [html`<a href=${link({ policy: p.id })}>${fullName(p)}</a>`, p.kind, `${p.pods.length}${silent.length > 0 ? " or more" : ""}`,
    p.isolates.join(", ") || "nothing", place(baseName(p.file), p.line)];
  return html`
    <main>
      <${Missing} nodes=${data.unavailableNodes} error=${error} />
      <${Listing} noun="policies" head=${["Policy", "Kind", "Pods", "Isolates", "Source"]} items=${data.policies.sort((a, b) => fullName(a).localeCompare(fullName(b)))} cells=${cells}
        text=${(p) => `${p.id} ${p.pods}`} selected=${(p) => p == chosen} />
    </main>
    ${id && html`<${Panel} key=${id} of="policy" title=${chosen ? `${chosen.kind} ${fullName(chosen)}` : id}>
      ${chosen ? html`<${Policy} policy=${chosen} silent=${silent} />` : html`<p>This policy is not in force${silent.length > 0 && " on the nodes that answer"}.</p>`}
    <//>`}`;
}
