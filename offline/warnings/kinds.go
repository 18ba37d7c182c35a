package warnings

import "slices"

// Kind is the cause of a warning.
type Kind int

// The kinds, the most harmful first.
const (
	// The answer itself is incomplete.

	Unread Kind = iota

	// A call will fail.

	Unselectable
	NotAllowed
	Blocked
	Leftover
	CutElsewhere
	OnlyInCluster
	MissingNamespace
	ConfiguredCall
	ClosedBackend
	InvalidPolicy

	// A call will fail at an ordinary event.

	NotRun
	IdleCronJob
	UnnamedAddress
	LikeNamespaces
	UnmovedPolicy
	UnseenInit
	PossibleCall
	NeedsLookup
	UnsharedDNS
	ChangingLabel
	OneOfASeries
	EphemeralPort

	// The policies allow more than one would expect.

	NotIsolated
	LeftOpen
	OpenToAll
	Untightened
	NoLabels
	Inseparable
	Lifted
	Reopened
	AnyOutsideHost
	EphemeralRange
	OpenHostPort
	AnyLookup
	WidensIsolated
	WidenedByNamespace

	// A call may fail.

	ClientsAsNodes
	Unjudged
	UnseenLabels
	NothingAllowed
	OtherEnd
	DeclaredButIsolated
	HighPorts
	DefaultDenied
	UncalledPort
	GlobalService
	UnknownBackends
	UnseenStart
	UnseenCalls
	SingleReplica
	SingleInstance
	HostNetwork

	// Nothing that works today will fail.

	NoPresentPod
	DeletedClient
	LeftOut
)

// FailsCheck reports whether a kind says that something will fail once the policies are enforced.
// What another engine Blocked fails today already, and a CutElsewhere may be that of a namespace which stays in audit.
func (k Kind) FailsCheck() bool {
	return slices.Contains([]Kind{Leftover, MissingNamespace, ConfiguredCall, ClosedBackend, ClientsAsNodes}, k)
}

// IsOfRecord reports whether a kind only says what the record may lack.
func (k Kind) IsOfRecord() bool {
	return slices.Contains([]Kind{NotRun, IdleCronJob, UnnamedAddress, UnseenInit, UnseenStart, UnseenCalls, SingleReplica, SingleInstance, HostNetwork}, k)
}

// heading says what is wrong with the subjects of a kind, and what to do.
type heading struct{ problem, advice string }

// headings stand before the subjects of a kind. The warnings of the other kinds each have their own advice.
var headings = map[Kind]heading{
	Unselectable: {
		"no selector can last for workloads whose pods have only labels that change, so their connections are not allowed",
		"add a label such as app.kubernetes.io/name to their pod templates",
	},
	NotAllowed: {problem: "not allowed"},
	CutElsewhere: {
		"the policies of other namespaces would cut calls",
		"check those with -n too",
	},
	OnlyInCluster: {
		"the cluster's versions of these policies allow more than the directory's",
		"copy the rules that you need before you apply",
	},
	MissingNamespace: {
		"kubectl apply fails, because the policies need namespaces that do not exist",
		"create them, or delete those policies",
	},
	ConfiguredCall: {
		"these calls are configured but not recorded, and would be denied",
		"to allow those of one workload, run weir policy suggest --live --configured --for WORKLOAD --into DIR, and for a Service of another namespace add --to SERVICE",
	},
	ClosedBackend: {
		"a route or a monitor leads to these ports, and would be denied",
		"to allow one, run weir policy suggest --live --configured --for CALLER --to SERVICE:PORT --into DIR",
	},
	InvalidPolicy: {
		"these policies are not valid, and stay as they are",
		"the commands explain why",
	},
	NotRun: {
		"these workloads have not run within the record, so their calls have no rules",
		"let them run, and suggest again",
	},
	IdleCronJob: {
		"these CronJobs have no connection in the record",
		"if they need one, wait for their next run",
	},
	UnnamedAddress: {
		"no name is known for these outside addresses, so their rules fail when a host moves",
		"if they have names, restart their clients and suggest again",
	},
	UnmovedPolicy: {
		"these policies have rules that their group of namespaces lacks, so they stay, and fail kubectl apply once their namespace is deleted",
		"move the rules by hand",
	},
	UnseenInit: {
		"init containers ran before the record began",
		"if they use the network, restart their workload and suggest again",
	},
	PossibleCall: {
		"possible calls to outside hosts are configured but not recorded, and would be denied",
		"to allow one, run weir policy suggest --live --configured --for WORKLOAD --to HOST --into DIR",
	},
	NeedsLookup: {
		"toFQDNs allows these only after a new lookup",
		"if one keeps addresses, as nginx does, restart it when you enforce",
	},
	ChangingLabel: {
		"these are selected by labels that may change, and then their next pods are cut",
		"give them a label that stays",
	},
	OneOfASeries: {
		"these differ from similar pods, so the next of their kind matches no policy",
		"if they are one workload, give the flag",
	},
	EphemeralPort: {
		"these calls go to ephemeral ports that no container or Service is known to declare",
		"if a server gets another at its next start, that is denied, so give it a fixed port",
	},
	EphemeralRange: {
		"these calls go to several ports that no container or Service is known to declare, so the whole ephemeral range is allowed",
		"if a server has fixed ports, put those into the rules",
	},
	NotIsolated: {
		"no policy isolates these, so all pods may call them",
		"suggest again, or label their namespace weir.dev/open=true",
	},
	LeftOpen: {
		"the suggested policy leaves these out, and no other policy isolates them",
		"suggest again",
	},
	OpenToAll: {
		"policies open these to all pods",
		"narrow those rules, for a chart in its values, or label the namespace weir.dev/open=true",
	},
	Untightened: {
		"tightened workloads are open, because allow rules add up",
		"narrow these rules or turn their policies off, for a chart in its values; check that before you apply it, and suggest again",
	},
	NoLabels: {
		"pods of these namespaces have no labels, so their selectors also match future workloads there",
		"label or delete them, discard this suggestion, and suggest again with --since",
	},
	Inseparable: {
		"no label separates these from another workload, which gets their rights and their limits",
		"give one a label of its own",
	},
	Reopened: {
		"rules allow calls that were denied at their last attempt",
		"remove those that you closed on purpose",
	},
	AnyOutsideHost: {
		"these called more names than the history lists, so matchPattern: \"*\" lets them reach every outside host",
		"replace that by the domains that they need",
	},
	OpenHostPort: {problem: "the rules for the pods that call these host ports also allow outside clients"},
	AnyLookup: {
		"these get a rule for all DNS names, although a policy allows only some",
		"remove that rule to keep the limit",
	},
	WidensIsolated: {
		"policies for a whole namespace also apply to pods that your own policies isolate",
		"if they must not, narrow their selectors",
	},
	WidenedByNamespace: {
		"the policies of these namespaces also open pods that your own policies isolate",
		WideningAdvice,
	},
	ClientsAsNodes: {
		"the outside clients of these Services pass only as nodes, and will be cut when they count as world",
		"if you want them, allow the entity world on the ports of the backends",
	},
	Unjudged: {problem: "may not be allowed"},
	NothingAllowed: {
		"these policies allow nothing that was recorded, because the connections of their pods were denied or came from their node",
		"if they need more, record again in audit mode",
	},
	OtherEnd: {
		"these workloads get isolated, which may cut what a rule of their peer allows",
		"if you want those calls, repeat that rule in their policies",
	},
	DeclaredButIsolated: {
		"your own policies isolate these ports already, so no rule is added",
		"check that they allow the named clients",
	},
	HighPorts: {
		"these used many high ports, and the next ones may not be allowed",
		"if the server chooses them, allow its range",
	},
	DefaultDenied: {
		"the policy of --default-deny also isolates these workloads, which have no recorded connection",
		"if they need one, let them run and suggest again",
	},
	UncalledPort: {
		"these ports of Services have no recorded call, so they get no rule",
		"if they have clients, let them call and suggest again",
	},
	GlobalService: {
		"these Services have backends in several clusters, and the rules allow only those that were recorded",
		"to check a failover, run weir policy lint DIR --peer NAME=DIR with the objects of each cluster",
	},
	UnseenStart: {
		"these workloads started before the record began, so it lacks what they call only at their start",
		"restart them, and suggest again",
	},
	UnseenCalls: {
		"these workloads did not run or start within the record",
		"if they call other namespaces then, let them do so and suggest again",
	},
	SingleReplica: {
		"the only replica of a StatefulSet shows no calls between replicas",
		"allow those before you scale up",
	},
	SingleInstance: {
		"the only pod of an operator's server shows no calls between replicas",
		"allow those before you scale up",
	},
	HostNetwork: {
		"calls from a node's network to a probed port on the same node are taken for probes, and are cut when a pod moves",
		"if these make any without a cluster IP, allow the entity remote-node",
	},
	DeletedClient: {problem: "the calls of deleted namespaces are not counted"},
	NoPresentPod: {
		"the selectors of these workloads match no present pod",
		"discard this suggestion, and leave their former pods out with --since",
	},
}

// titles are the problems in a few words, for the check, which users repeat many times. A kind without one is never shortened.
var titles = map[Kind]string{
	CutElsewhere:       "other namespaces would cut calls",
	MissingNamespace:   "kubectl apply fails without the namespaces",
	ConfiguredCall:     "configured calls would be denied",
	ClosedBackend:      "calls to routed backends would be denied",
	ClientsAsNodes:     "outside clients would be cut without a rule for world",
	NotRun:             "workloads have no rules, because they did not run",
	IdleCronJob:        "CronJobs without a recorded call",
	UnnamedAddress:     "addresses without a name may move",
	UnseenInit:         "init containers ran before the record",
	PossibleCall:       "calls that may be needed would be denied",
	NeedsLookup:        "toFQDNs needs a new lookup by",
	NotIsolated:        "open, because no policy isolates them",
	LeftOpen:           "open, because the suggestion left them out",
	OpenToAll:          "open to all pods",
	WidenedByNamespace: "your own policies are widened by",
	UnseenStart:        "workloads started before the record",
	UnseenCalls:        "workloads did not run or start within the record",
	SingleReplica:      "calls between future replicas are unknown",
	SingleInstance:     "calls between an operator's future pods are unknown",
	HostNetwork:        "host-network calls may be taken for probes",
}
