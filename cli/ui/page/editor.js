// The editor of a policy, which says what an edit would change.
import { useRef, useState } from "./lib/hooks.js";
import { call, html, Problem } from "./common.js";

/** @typedef {{text: string, base: string}} Draft base is the policy's text when the edit began */

/** @type {(id: string) => string} A draft lasts as long as the tab, so that no closed panel or reload loses it. */
const draftKey = (id) => `draft ${location.pathname} ${id}`;

/** @type {(id: string) => Draft | null} */
const savedDraft = (id) => JSON.parse(sessionStorage.getItem(draftKey(id)) ?? "null");

/** Goes by the layout that Page.Diff describes. */
function diffLines(text = "") {
  const lines = text.split("\n");
  const gap = lines.indexOf("");
  /** @type {(line: string, i: number) => string} */
  const classOf = (line, i) => {
    if (line.startsWith(" ")) return "muted";
    return gap >= 0 && i > gap ? "notice" : "";
  };
  return lines.map((line, i) => line && html`<p class=${classOf(line, i)}>${line}</p>`);
}

/** @param {{policy: {id: string, yaml: string}}} props */
export function Editor({ policy }) {
  const [draft, setDraft] = useState(() => savedDraft(policy.id));
  const text = draft?.text ?? policy.yaml;

  /** @param {string} next */
  const edit = (next) => {
    const edited = next == policy.yaml ? null : { text: next, base: draft?.base ?? policy.yaml };
    setDraft(edited);
    sessionStorage.setItem(draftKey(policy.id), JSON.stringify(edited));
  };

  // A comparison is shown only beside the texts that it was asked for.
  const [comparison, setComparison] = useState({});
  const result = comparison.draft == text && comparison.base == policy.yaml ? comparison : {};
  const questions = useRef(0);

  /** @param {string} body */
  const compare = async (body) => {
    const asked = { draft: text, base: policy.yaml };
    const number = ++questions.current;
    setComparison({ ...asked, busy: true, text: "Comparing…" });

    const answer = await call("diff", policy.id, { method: "POST", body }).then(async (r) => ({ text: await r.text() }), (e) => ({ error: e.message }));
    if (number == questions.current) setComparison({ ...asked, ...answer });
  };

  return html`
    <h3><label for="draft">Try a change</label> <span class="muted">Nothing is applied or written to a file.</span></h3>
    ${draft && draft.base != policy.yaml && html`<p class="notice">The policy has changed since you began this edit.</p>`}
    <textarea id="draft" rows=${Math.min(18, policy.yaml.split("\n").length)} wrap="off" spellcheck=${false} value=${text}
      onInput=${(/** @type {{target: HTMLTextAreaElement}} */ e) => edit(e.target.value)} />
    <p class="bar">
      <button onClick=${() => result.busy || compare(text)}>What would my edit change?</button>
      <button onClick=${() => result.busy || compare("")}>What if it is deleted?</button>
      ${draft && html`<button onClick=${() => edit(policy.yaml)}>Discard</button>`}
    </p>
    <${Problem} text=${result.error} />
    <div class="diff" aria-live="polite">${diffLines(result.text)}</div>`;
}
