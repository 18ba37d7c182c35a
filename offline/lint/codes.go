package lint

// Code is a kind of finding.
type Code struct {
	ID    string // "WL101", never given to anything else
	Name  string // short, with hyphens
	Short string // one sentence
}

// The codes. Those of a released version stay as they are.
var (
	Refused       = Code{"WL001", "refused", "The file or object is refused, so it is not in force at all."}
	ExceptOutside = Code{"WL002", "except-outside", "An except does not lie inside its block, so the object is refused."}
	UnknownCode   = Code{"WL003", "unknown-code", "The annotation weir/lint-ignore has a code that does not exist."}
	NotTaken      = Code{"WL004", "not-taken", "A field has an impossible value and is ignored; the rest of the object counts."}
	NotRead       = Code{"WL005", "not-read", "A part of the input that may hold a policy was not read."}

	EmptyRuleList     = Code{"WL101", "empty-rule-list", "An empty list of rules in a cilium.io policy has no effect; in a NetworkPolicy it denies everything."}
	EmptyPeers        = Code{"WL102", "empty-peers", "An empty list of peers in a cilium.io policy matches nobody; in a NetworkPolicy it matches everybody."}
	EmptyElement      = Code{"WL103", "empty-element", "An element {} of a cilium.io policy matches nobody; in a NetworkPolicy it matches everybody."}
	EmptyIsAll        = Code{"WL104", "empty-is-all", "An empty from, to or ports of a NetworkPolicy matches everybody or every port."}
	NoPolicyTypes     = Code{"WL105", "no-policy-types", "A NetworkPolicy with egress rules and without policyTypes also denies all ingress."}
	TypesIgnore       = Code{"WL106", "types-ignore-rules", "The rules of a direction that policyTypes does not list are ignored."}
	PortIsTCP         = Code{"WL107", "port-is-tcp", "A port of a NetworkPolicy without a protocol is TCP, and this one is used with UDP."}
	NotOutside        = Code{"WL108", "not-outside", "namespaceSelector {} matches every pod of the cluster, but no node and nothing outside."}
	DenyOnly          = Code{"WL109", "deny-only", "A policy with deny rules alone also isolates its pods, and no rule allows anything."}
	CIDROfPods        = Code{"WL110", "cidr-of-pods", "A CIDR or DNS name of a cilium.io policy stands for pods or nodes, which it does not match."}
	ExceptIsNoDeny    = Code{"WL111", "except-is-no-deny", "Another rule allows addresses that an except leaves out."}
	NothingLeft       = Code{"WL112", "nothing-left", "The excepts of a block cover all of it."}
	Contradiction     = Code{"WL113", "contradiction", "A selector contradicts itself and matches nothing."}
	HostBits          = Code{"WL114", "host-bits", "An address block has host bits set. Weir ignores them, but Kubernetes 1.36 refuses such an ipBlock."}
	MisleadingForm    = Code{"WL115", "misleading-form", "A cilium.io policy has a form that does not mean what it seems to, such as a null, an empty list of ports or of requests, or an octal port."}
	EntityIngress     = Code{"WL116", "entity-ingress", "The entity ingress stands for Cilium's own gateway, so it matches no traffic in Weir without the setting ingress-pods."}
	BlockOfPods       = Code{"WL117", "block-of-pods", "An ipBlock also matches the pods whose addresses it contains; in Cilium it does not."}
	strayDash         = Code{"WL118", "stray-dash", "A namespace and the labels of pods are two peers where one was probably meant, so the whole namespace is allowed."}
	notEnforced       = Code{"WL119", "not-enforced", "The cluster seems to run Weir or another plugin that does not enforce Calico's policies."}
	everyNamespace    = Code{"WL120", "every-namespace", "An empty peer selector in a clusterwide policy matches the pods of all namespaces, not those of the same one."}
	oneFamily         = Code{"WL121", "one-family", "An egress gateway policy takes all destinations of one IP family, so pods with both leave by the other as before."}
	sharedAddress     = Code{"WL122", "shared-egress-address", "Egress gateway policies move one address among different nodes. If no node matches both, one loses its packets."}
	serviceAnywhere   = Code{"WL123", "service-anywhere", "A toServices without a namespace matches the Services of all namespaces."}
	NoNamespace       = Code{"WL201", "no-namespace", "The selector matches no known namespace."}
	NoSubject         = Code{"WL202", "no-subject", "The policy selects none of the known pods."}
	NoPeer            = Code{"WL203", "no-peer", "A peer selects none of the known pods."}
	OtherNamespace    = Code{"WL204", "other-namespace", "A peer selects pods of the policy's own namespace, and only other namespaces have such pods."}
	UnknownPort       = Code{"WL205", "unknown-port", "No pod that the rule applies to has a port of this name."}
	HostNetworkOnly   = Code{"WL206", "host-network-only", "The policy selects only pods of the host network, to which no policy applies."}
	NoReference       = Code{"WL207", "no-reference", "The policy refers to a service or a group of addresses that does not exist."}
	NoNamespaceObject = Code{"WL208", "no-namespace-object", "Pods live in a namespace that has no Namespace object, while others have one: a selector can match this namespace only by its name."}
	HostNetworkPeer   = Code{"WL209", "host-network-peer", "A peer selects only pods of the host network, whose packets have the identity of their node."}
	servicePort       = Code{"WL210", "service-port", "A rule has the port of a Service, but policies see the target port of its pods."}
	nearNamespace     = Code{"WL211", "near-namespace", "A peer names an unknown namespace whose name is nearly that of a known one."}
	unknownCluster    = Code{"WL212", "unknown-cluster", "A selector names a cluster that is neither this one nor one of its peers."}

	Overridden     = Code{"WL301", "overridden", "A deny decides everything that the rule would allow."}
	Shadowed       = Code{"WL302", "shadowed", "Other rules decide everything that the rule applies to."}
	RedundantPeer  = Code{"WL303", "redundant-peer", "Another peer of the same list already covers everything that this peer covers."}
	oneEnd         = Code{"WL304", "one-end", "A rule allows connections with certain pods, whose own policies deny all of them."}
	denyMissesPeer = Code{"WL305", "deny-misses-peer", "A deny for outside addresses or for this cluster's pods does not cover a peer's pods, which are allowed."}
	unevenService  = Code{"WL306", "uneven-service", "A global or exported Service admits a client in only some of its clusters."}
	serviceAddress = Code{"WL307", "service-address", "A rule for the cluster's name servers also allows the node's DNS cache in Weir, but not in every plugin."}
	clientAddress  = Code{"WL308", "client-address", "A rule admits outside clients by address, which native routing or chained mode hides for a Service."}
	broadRule      = Code{"WL309", "broad-rule", "A rule allows so much that narrower rules of other policies have no effect."}
	serviceDetour  = Code{"WL310", "service-detour", "The node's DNS cache stays closed, although the rules allow name servers."}
	widensIsolated = Code{"WL311", "widens-isolated", "The suggested policy of a namespace also opens pods that another policy isolates."}

	OpenToWorld   = Code{"WL401", "open-to-world", "A rule lets the whole internet in, on every port or to every pod of a namespace."}
	OpenToOutside = Code{"WL402", "open-to-outside", "A rule allows connections from or to a range of public addresses."}
	ReleaseLabel  = Code{"WL403", "release-label", "A selector depends on the value of a label that changes with a release, a run or a replica."}
	IdentityCost  = Code{"WL404", "identity-cost", "A selector names a label that identities leave out, so the label counts and makes more identities."}

	ParserConflict  = Code{"WL501", "parser-conflict", "Rules for two of HTTP, DNS and TLS match the same connection, so it is denied."}
	L7Opened        = Code{"WL502", "l7-opened", "HTTP, DNS or TLS rules refuse nothing, because another rule or the default allows all traffic on the port."}
	NameWithoutDNS  = Code{"WL503", "name-without-dns", "No DNS rule lets the pods look up a name of toFQDNs or serverNames, so its addresses are not learned."}
	DNSBypass       = Code{"WL504", "dns-bypass", "Pods with DNS rules can reach a resolver without the proxy: plain DNS, DNS over TLS (853) or over HTTPS."}
	NeverMatches    = Code{"WL505", "never-matches", "The expression for a method, path or host matches no usual request, or is written like a shell pattern."}
	HostWithoutPort = Code{"WL506", "host-without-port", "A host rule has no port, although clients send one; Weir ignores the port, other implementations may not."}

	ServerNameUnchecked = Code{"WL507", "server-name-unchecked", "Pods with serverNames have no DNS rule, so they can claim an allowed name at any outside address of the rule."}
	QUICBypass          = Code{"WL508", "quic-bypass", "UDP port 443 is open beside serverNames on TCP port 443, so HTTP/3 reaches every name."}
	SearchDomains       = Code{"WL509", "search-domains", "DNS rules for the cluster's resolver refuse the search domains of Kubernetes, so the pods resolve no Service."}
	startTLS            = Code{"WL510", "starttls", "A rule has serverNames on the port of a protocol that begins in plain text, such as PostgreSQL or SMTP, whose clients are denied."}
	UnnamedResolver     = Code{"WL511", "unnamed-resolver", "A DNS rule allows any outside resolver, so the answers of such a resolver open nothing for toFQDNs."}

	LocksOutSSH       = Code{"WL601", "locks-out-ssh", "Host policies let nobody connect to port 22 of a node."}
	LocksOutAPIServer = Code{"WL602", "locks-out-api-server", "Host policies keep a node's kubelet from the API server, or other nodes from an API server on the node."}
	locksOutSpeakers  = Code{"WL603", "locks-out-speakers", "Host policies close port 7947 between the nodes, which the speakers need for a CiliumL2AnnouncementPolicy and for the failover of egress gateways."}
)

// Severity says how serious a finding is. The values are the levels of SARIF.
type Severity string

// Errors and warnings fail a run; notes only inform the reviewer.
const (
	Error   Severity = "error"
	Warning Severity = "warning"
	Note    Severity = "note"
)

// Severity returns the severity of findings with this code, unless they are unsure.
func (c Code) Severity() Severity {
	switch c {
	case Refused, ExceptOutside, NotRead:
		return Error
	case NotOutside, BlockOfPods, OpenToOutside, IdentityCost, DNSBypass, HostWithoutPort, startTLS, notEnforced, serviceAddress, clientAddress, serviceDetour, oneFamily:
		return Note
	}
	if c.FailsWhenNew() {
		return Note
	}
	return Warning
}

// FailsWhenNew reports whether a note is a probable mistake, which counts as a warning for the change that adds it.
func (c Code) FailsWhenNew() bool {
	switch c {
	case strayDash, everyNamespace, servicePort, nearNamespace, oneEnd, sharedAddress, serviceAnywhere, SearchDomains:
		return true
	}
	return false
}

// Codes returns all codes, in order.
func Codes() []Code {
	return []Code{
		Refused, ExceptOutside, UnknownCode, NotTaken, NotRead,
		EmptyRuleList, EmptyPeers, EmptyElement, EmptyIsAll, NoPolicyTypes, TypesIgnore, PortIsTCP, NotOutside, DenyOnly,
		CIDROfPods, ExceptIsNoDeny, NothingLeft, Contradiction, HostBits, MisleadingForm, EntityIngress, BlockOfPods, strayDash, notEnforced, everyNamespace, oneFamily, sharedAddress, serviceAnywhere,
		NoNamespace, NoSubject, NoPeer, OtherNamespace, UnknownPort, HostNetworkOnly, NoReference, NoNamespaceObject, HostNetworkPeer, servicePort, nearNamespace, unknownCluster,
		Overridden, Shadowed, RedundantPeer, oneEnd, denyMissesPeer, unevenService, serviceAddress, clientAddress, broadRule, serviceDetour, widensIsolated,
		OpenToWorld, OpenToOutside, ReleaseLabel, IdentityCost,
		ParserConflict, L7Opened, NameWithoutDNS, DNSBypass, NeverMatches, HostWithoutPort, ServerNameUnchecked, QUICBypass, SearchDomains, startTLS, UnnamedResolver,
		LocksOutSSH, LocksOutAPIServer, locksOutSpeakers,
	}
}
