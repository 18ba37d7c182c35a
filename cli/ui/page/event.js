// Words for an Event of api/v1/openapi.yaml.
import { count, fullName, html } from "./common.js";

const clock = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 });

export const time = (text) => clock.format(new Date(text));
export const peer = (p) => p.pod ?? p.workload ?? p.service ?? p.names?.[0] ?? (p.labels?.includes("reserved:host") ? `host ${p.ip}` : p.ip) ?? "unknown";
export const port = (e) => (e.destination.port && !e.proto.startsWith("ICMP") ? `${e.destination.port}/${e.proto}` : e.proto);

export function Outcome({ event: e }) {
  const word = e.closed ? "ended" : { dropped: "denied", audit: "audit", redirected: "proxied" }[e.outcome] ?? "allowed";
  return html`<span class="badge ${word}">${word == "denied" && !e.rule && !e.l7 && !e.reason?.startsWith("policy") ? "dropped" : word}</span>`;
}

// traffic describes a request or the end of a connection; "" for other events.
export function traffic({ l7, closed }) {
  if (closed?.how == "pushed-out") return "pushed out of the full conntrack table";
  if (closed) return `${closed.how}, ${count(closed.packets, "packet")}, ${count(closed.bytes, "byte")}`;
  if (!l7) return "";
  if (l7.protocol == "TLS") return `TLS ${l7.serverName ?? "(no name)"}${l7.ech ? " (ECH)" : ""}`;
  return l7.protocol == "DNS" ? `DNS ${l7.queryType ?? ""} ${l7.query ?? "."}` : `${l7.method ?? ""} ${l7.host ?? ""}${l7.path ?? ""} ${l7.status ?? ""}`;
}

// cause names the rule or the drop reason in a few words.
export function cause({ rule, reason, destination }) {
  if (destination?.answerExpired) return `DNS answer expired at ${time(destination.answerExpired)} (dns-min-ttl)`;
  if (rule?.policy) return `${fullName(rule.policy)} ${rule.section}[${rule.index}]`;
  if (rule?.isolating) return `default deny by ${rule.isolating.map(fullName).join(", ")}`;
  return rule?.text ?? reason ?? "";
}

// notice describes an event without peers.
export function notice(e) {
  if (e.agent) return `${e.agent.kind} ${e.agent.policy ? fullName(e.agent.policy) : e.agent.endpoint?.pod ?? ""} ${e.agent.error ?? ""}`;
  return e.text ?? `${count(e.lost, "event")} lost on ${e.node} (${e.lostAt})`;
}
