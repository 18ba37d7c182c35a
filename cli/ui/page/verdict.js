// The panel that explains one flow.
import { Chips, fullName, html, link, Panel, Pending, place, useAnswer, viewLink } from "./common.js";
import { Outcome, peer, port, time, traffic } from "./event.js";
import { Remedy } from "./remedy.js";

// Yaml shows a policy. If a rule begins at line, it shows the part around the rule and marks the rule.
function Yaml({ policy: { yaml, yamlLine }, line }) {
  if (!yaml) return html`<p class="muted">Its text is not available here.</p>`;
  const lines = yaml.trimEnd().split("\n");
  const indent = (text) => text.search(/[^\s]/);
  const start = yamlLine && lines[line - yamlLine] ? line - yamlLine : -1;
  let end = start + 1;
  while (start >= 0 && end < lines.length && (indent(lines[end]) > indent(lines[start]) || /^\s*(#|$)/.test(lines[end]))) end++;
  const near = (i) => start < 0 || (i >= start - 6 && i < end + 4);
  return html`<pre class="yaml">${lines.map((text, i) => near(i) && html`
    <${i >= start && i < end ? "mark" : "span"} data-line=${yamlLine ? yamlLine + i : ""}>${text + "\n"}<//>`)}</pre>`;
}

// The policies of a folder have no id, and no view of their own.
const PolicyLink = ({ policy: p }) => !p.id ? html`<b>${p.kind} ${fullName(p)}</b>` : html`<a href=${viewLink("policies", { policy: p.id })}>${p.kind} ${fullName(p)}</a>`;

function Place({ file, line }) {
  const name = file.split("/").pop();
  return html`<p class="place"><span class="muted">${file.slice(0, file.length - name.length)}</span><b>${place(name, line)}</b></p>`;
}

function Rule({ rule, event: e, isPast }) {
  const [p] = rule.policies;
  const verb = e.closed ? "Decided" : e.outcome == "dropped" || e.outcome == "audit" ? "Denied" : "Allowed";
  const name = `${rule.section}[${rule.index}]`;
  const unmatched = verb == "Denied" && e.l7 && e.reason != "invalid-packet" && (["DNS", "TLS"].includes(e.l7.protocol) ? e.l7.protocol : "HTTP"); // such rules only allow
  if (rule.kind == "policy") return html`
    <h3>${unmatched ? `Denied, because no ${unmatched} rule of ${name} matches` : `${verb} by the rule ${name}`}</h3>
    <div class="card"><${PolicyLink} policy=${p} /><${Place} file=${p.file} line=${rule.line || p.line} /><${Yaml} policy=${p} line=${rule.line} /></div>`;
  if (rule.kind != "default-deny" || e.closed) return html`<h3>${verb} without a rule</h3><p>${rule.text}</p>`;
  return html`
    <h3>Denied by default</h3>
    <p>${isPast ? "No rule allowed this at that time." : "No rule allows this."}${" "}
      <b>${peer(e.direction == "egress" ? e.source : e.destination)}</b> ${isPast ? "was" : "is"} isolated at ${e.direction}, because it is selected by:</p>
    ${rule.policies.map((p) => html`<div class="card">
      <${PolicyLink} policy=${p} /><${Place} file=${p.file} line=${p.line} />
      <details><summary>YAML</summary><${Yaml} policy=${p} /></details>
    </div>`)}`;
}

const End = ({ title, end }) => html`
  <h3>${title}</h3>
  <p>${end.pod && (!end.ip || end.pod.includes("@")) ? end.pod + " " : end.pod && html`<a href=${viewLink("endpoints", { endpoint: end.pod })}>${end.pod}</a>${" · "}`}
    ${[end.ip, end.port && `port ${end.port}`, end.service && `Service ${end.service}`, ...(end.names ?? [])].filter(Boolean).join(" · ")}</p>
  <${Chips} items=${end.labels ?? []} />`;

// Others lists the further addresses, families and requests of the chosen pair and port.
function Others({ others, more }) {
  if (!others?.length) return null;
  const denied = others.filter((o) => o.state == "denied").length;
  return html`<section class="others">
    <h3>Also on this port${denied > 0 && html`: <span class="denied">${denied}${denied == others.length && more > 0 ? "+" : ""} still denied</span>`}</h3>
    <ul>${others.map((o) => html`<li><span class="badge ${o.state}">${o.state}</span> <a href=${link({ flow: o.flow })}>${o.text}</a>${o.note && ` (${o.note})`}</li>`)}</ul>
    ${more > 0 && html`<p class="muted">And ${more} more; weir flows denied lists all open denials.</p>`}
  </section>`;
}

export function Verdict({ uuid, title, children }) {
  const { data, error } = useAnswer("flow", uuid, 3000);
  if (!data) return html`<${Panel} of="flow" title="Flow"><${Pending} error=${error} /><//>`;
  const e = JSON.parse(data.event);
  const origin = data.seen ? `last on ${new Date(e.time).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" })}`
    : e.node ? `${time(e.time)} · node ${e.node}` : "one connection of this cell";
  const denies = data.verdictNow == "deny";
  const otherEnd = data.judgements?.find((j) => j.denied && j.direction != e.direction);
  return html`<${Panel} of="flow" title=${title ?? `${peer(e.source)} → ${peer(e.destination)}`}>
    ${children}
    ${error && html`<p class="notice">Out of date: ${error}</p>`}
    <p>${data.state == "unknown" ? html`<span class="badge unknown">unknown</span>` : html`<${Outcome} event=${e} />`} <b>${port(e)}</b>${!e.closed && ` at ${e.direction}`} <span class="muted">· ${origin}</span></p>
    ${data.seen && html`<p>${data.seen}</p>`}
    ${data.mended && html`<p>The policies denied it at that time, but it would pass now.</p>`}
    ${data.state == "unknown" && html`<p class="notice">This end lets it pass, but ${data.note}, so the connection may fail.</p>`}
    ${otherEnd && !denies && html`<p class="notice">The present policies deny this connection at ${otherEnd.direction}.</p>`}
    ${data.unapplied && html`<h3>With the unapplied files</h3><ul class="effects">${data.unapplied.map((text) => html`<li>${text}</li>`)}</ul>`}
    ${e.source.forwarded && html`<p>The source address is a node's, and stands for an outside client.</p>`}
    ${data.hostNetwork?.length > 0 && html`<p>The source may be ${data.hostNetwork.join(" or ")}: a pod with hostNetwork has the address of its node.</p>`}
    ${e.presumed && html`<p>kube-proxy chose the backend; this is the one that enforcement would choose.</p>`}
    ${e.needsLookup && html`<p class="notice">Under enforcement, this passes only after the pod has looked the name up again.</p>`}
    ${traffic(e) && html`<p>${traffic(e)}</p>`}
    ${e.l7?.reason && html`<p>The proxy reports: ${e.l7.reason}</p>`}
    ${e.reply && html`<p>The dropped packet was a reply in a connection that was already open.</p>`}
    ${e.outcome == "audit" && html`<p class="notice">The endpoint was in audit mode, so the traffic was let through.</p>`}
    ${data.verdictNow && data.verdictNow != e.verdict && html`<p class="notice">The present policies ${data.verdictNow} this connection at ${e.direction}.</p>`}
    <${Others} others=${data.others} more=${data.moreOthers} />
    ${data.advice && !data.remedy.obstacles && html`<h3>Dropped: ${e.reason}</h3><p>${data.advice}</p>`}
    ${data.rules.map((rule) => html`<${Rule} rule=${rule} event=${e} isPast=${data.verdictNow == "allow"} />`)}
    ${data.seen && data.rules.length == 0 && e.rule?.text && html`<h3>Decided at that time by</h3><p>${e.rule.text}</p>`}
    <${Remedy} key=${data.remedy.yaml} ...${data.remedy} />
    ${data.changes.length > 0 && html`<h3>It would ${data.remedy.yaml ? "also " : ""}be ${denies ? "allowed" : "denied"} at ${e.direction}</h3><ul>${data.changes.map((c) => html`<li>${c}</li>`)}</ul>`}
    ${data.now && html`<details><summary>All matching rules, with the present policies</summary><pre>${data.now}</pre></details>`}
    <${End} title="Source" end=${e.source} /><${End} title="Destination" end=${e.destination} />
  <//>`;
}
