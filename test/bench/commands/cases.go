package main

import "strings"

// benchCase is a command, or a request to the page that the command serves. See input.expand for the variables.
type benchCase struct {
	command string   // the arguments of weir
	shapes  []string // nil: plain
	code    int      // the exit code
	refuses bool     // it may also exit with code 2, because its output would be too large

	request string // "GET /api/map?namespace=shop"; a POST sends the input's draft.yaml
	after   string // a request that comes first, and is not counted
}

func (c benchCase) String() string {
	name := strings.TrimSpace(c.command + " " + c.request)
	if c.after == c.request && c.after != "" {
		name += " again"
	}
	return name
}

// judged are the shapes that differ in their objects; the others differ only in how these are read.
var judged = []string{plain, oneNamespace, manyPeers}

const wholeMap = "GET /api/map"

var cases = []benchCase{
	{command: "policy validate base", shapes: allShapes},
	{command: "policy test base", shapes: allShapes},
	{command: "policy ci base head --ignore WL201,WL302,WL401", shapes: allShapes},
	{command: "policy ci base head --ignore WL201,WL302,WL401 --replay history.jsonl"},
	{command: "policy lint base", shapes: judged},
	{command: "policy fmt --check base/apps", code: 1},
	{command: "policy explain -f base $web $db 5432", shapes: judged, code: 1},
	{command: "policy table base", refuses: true},
	{command: "policy table base -o summary", shapes: judged},
	{command: "policy table base --pod $web", shapes: judged},
	{command: "policy diff base head", shapes: allShapes, code: 1},
	{command: "policy diff bare base", shapes: judged, code: 1},
	{command: "policy diff base head --replay history.jsonl", shapes: judged},
	{command: "policy unused base --replay history.jsonl", shapes: judged, code: 1},
	{command: "policy suggest history.jsonl", shapes: []string{plain, oneNamespace}},
	{command: "policy suggest history.jsonl --per-namespace"},
	{command: "policy suggest history.jsonl --output-dir suggested"},
	{command: "check migration base --cilium-values cilium.yaml", code: 1},

	// These ask the stand-in for an agent.
	{command: "policy suggest --history"},
	{command: "check enforcement -f head", shapes: judged},
	{command: "flows history"},
	{command: "flows denied", code: 1},

	// These ask the stand-in for an API server, and that for an agent through it.
	{command: "policy suggest --live --output-dir live", shapes: []string{plain, oneNamespace}},
	{command: "policy suggest --live --per-namespace"},
	{command: "policy suggest --live --denied --for $web"},
	{command: "policy lint --live"},
	{command: "policy explain --live $web $db 5432", code: 1},
	{command: "check enforcement --live -f head", shapes: judged},
	{command: "check cluster"},
	{command: "flows denied --live", code: 1},
	{command: "ui --live", request: wholeMap},
	{command: "ui --live -f head", request: "GET /api/unapplied"},

	{command: "ui base", shapes: judged, request: "GET /api/table"},
	{command: "ui base", request: "GET /api/stamp"},
	{command: "ui base", request: "GET /api/flow?q=$namespace/web>$namespace/api:9000/TCP"},

	{command: "ui", request: wholeMap},
	{command: "ui", request: wholeMap, after: wholeMap},
	{command: "ui", request: wholeMap + "?namespace=$namespace", after: wholeMap},
	{command: "ui", request: "GET /api/namespaces", after: wholeMap},
	{command: "ui", request: "GET /api/open", after: wholeMap},
	{command: "ui", request: "GET /api/settled", after: wholeMap},
	{command: "ui", request: "GET /api/status"},
	{command: "ui", request: "GET /api/policies"},
	{command: "ui", request: "GET /api/endpoints"},
	{command: "ui -f base", request: "POST /api/diff?q=$policy"},

	// This comes last, because it replaces the settings that the others read.
	{command: "policy init base --force", shapes: allShapes},
}

// exemptions holds the commands and routes without a case, by the reason. A group stands for all its commands.
var exemptions = map[string][]string{
	"it starts pods, changes a cluster or sends packets": {
		"lab", "check connectivity", "policy learn", "mesh join", "mesh leave", "encryption rotate",
	},
	"it prints or changes the state of single agents, and test/bench and test/scale measure the agent": {
		"bpf", "config", "egress", "encryption status", "endpoint", "fqdn", "identity", "ip", "log", "node", "service", "source",
		"status", "why", "check unmanaged", "policy apply", "policy delete", "policy get", "policy list", "policy status",
	},
	"it reads the buffer of flows, whose size is fixed, and BenchmarkDecodeAndFilter measures that": {
		"observe", "monitor", "flows stats", "GET /api/stream",
	},
	"it needs a second cluster, and test/mesh measures the mesh": {"mesh status"},
	"it serves the routes of weir ui --live, but only in a pod":  {"serve-ui"},
	"it copies files and answers without reading them":           {"sysdump", "dial-stdio"},
	"it has no input": {"version", "input", "mesh mcs", "GET /api/{question}"},
}
