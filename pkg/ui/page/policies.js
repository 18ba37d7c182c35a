// The policies in force, the pods that they select, and the effect of a change.
import { useState } from "./lib/hooks.js";
import { baseName, call, Chips, count, fullName, html, link, Listing, Missing, Panel, Pending, place, Problem, useAnswer, viewLink } from "./common.js";
import { shared } from "./server.js";

// diffLines goes by the layout that Page.Diff describes.
function diffLines(text = "") {
  const lines = text.split("\n");
  const gap = lines.indexOf("");
  const classOf = (line, i) => {
    if (line.startsWith(" ")) return "muted";
    return gap >= 0 && i > gap ? "notice" : "";
  };
  return lines.map((line, i) => line && html`<p class=${classOf(line, i)}>${line}</p>`);
}

function Draft({ policy }) {
  const [draft, setDraft] = useState(policy.yaml);
  const [result, setResult] = useState({});
  const compare = async (body) => {
    setResult({ busy: true, text: "Comparing…" });
    setResult(await call("diff", policy.id, { method: "POST", body }).then(async (r) => ({ text: await r.text() }), (e) => ({ error: e.message })));
  };
  return html`
    <h3><label for="draft">Try a change</label> <span class="muted">Nothing is applied or saved.</span></h3>
    <textarea id="draft" rows=${Math.min(18, policy.yaml.split("\n").length)} wrap="off" spellcheck=${false} value=${draft} onInput=${(e) => setDraft(e.target.value)} />
    <p class="bar">
      <button onClick=${() => result.busy || compare(draft)}>What would my edit change?</button>
      <button onClick=${() => result.busy || compare("")}>What if it is deleted?</button>
    </p>
    <${Problem} text=${result.error} />
    <div class="diff" aria-live="polite">${diffLines(result.text)}</div>`;
}

/** @param {{policy: {yaml: string}}} props */
const ReadOnly = ({ policy }) => html`
  <h3>YAML</h3>
  <pre>${policy.yaml}</pre>
  <p class="muted">The UI in the cluster cannot try a change. Save your edit in a folder, and run: weir policy diff --live FOLDER</p>`;

function Policy({ policy: p }) {
  const most = 50;
  const pods = p.pods.slice(0, most).map((name) => html`<a href=${viewLink("endpoints", { endpoint: name })}>${name}</a>`);
  return html`
    <p class="place">${place(p.file, p.line)}</p>
    <p><a href=${viewLink("flows", { namespace: "", verdict: "", filter: `--policy ${p.id}` })}>Show the flows that it decided</a></p>
    <h3>Selects ${count(p.pods.length, "pod")}</h3>
    <${Chips} items=${p.pods.length > most ? [...pods, "…"] : pods} />
    ${p.yaml && html`<${shared ? ReadOnly : Draft} key=${p.yaml} policy=${p} />`}`;
}

export function Policies({ id }) {
  const { data, error } = useAnswer("policies", id, 5000);
  if (!data) return html`<main><${Pending} error=${error} /></main>`;
  const chosen = data.policies.find((p) => p.id == id);
  const cells = (p) => [html`<a href=${link({ policy: p.id })}>${fullName(p)}</a>`, p.kind, p.pods.length, p.isolates.join(", ") || "nothing", place(baseName(p.file), p.line)];
  return html`
    <main>
      <${Missing} nodes=${data.unavailableNodes} error=${error} />
      <${Listing} noun="policies" head=${["Policy", "Kind", "Pods", "Isolates", "Source"]} items=${data.policies.sort((a, b) => fullName(a).localeCompare(fullName(b)))} cells=${cells}
        text=${(p) => `${p.id} ${p.pods}`} selected=${(p) => p == chosen} />
    </main>
    ${id && html`<${Panel} key=${id} of="policy" title=${chosen ? `${chosen.kind} ${fullName(chosen)}` : id}>
      ${chosen ? html`<${Policy} policy=${chosen} />` : html`<p>This policy is not in force.</p>`}
    <//>`}`;
}
