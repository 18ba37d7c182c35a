package ui

import (
	"net/http"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

// The kinds of routine connections, which the map shows as marks; as in page/marks.js.
const (
	probes    = "probes"
	scrapes   = "scrapes"
	lookups   = "dns"
	apiCalls  = "api"
	nodeCalls = "nodes"
)

// A scraper calls so many workloads on one port, or on any ports.
const (
	scrapedOnOnePort = 3
	scrapedOnAnyPort = 5
)

// card is one end of an edge.
type card struct{ namespace, name string }

func clientOf(key edgeKey) card { return card{key[0], key[1]} }
func serverOf(key edgeKey) card { return card{key[2], key[3]} }

// calls is what the rows of one edge show.
type calls struct {
	fromOwnNode bool
	fromOutside bool // of the pods and their own nodes
	toPod       bool
	toNode      bool
	// direct says that all were over TCP, to no Service, and no request other than a GET.
	direct bool
}

// findRoutine returns the kinds of the edges that are probes or scrapes.
func (s *snapshot) findRoutine() map[edgeKey]string {
	all := map[edgeKey]calls{}
	for _, r := range s.rows {
		key := keyOf(s.edgeOf(r))
		c, listed := all[key]
		c.direct = (c.direct || !listed) && isDirect(r)
		c.fromOwnNode = r.From.Is(labels.NameHost) && !r.From.Forwarded
		c.fromOutside = c.fromOutside || (r.From.Namespace() == "" && !c.fromOwnNode && r.Outcome != history.Denied)
		c.toPod = serverOf(key).namespace != "" // also for a row that has only the name of its pod
		c.toNode = r.To.Is(labels.NameHost) || r.To.Is(labels.NameRemoteNode)
		all[key] = c
	}

	kinds := map[edgeKey]string{}
	scrapers := findScrapers(all)
	for key, c := range all {
		switch {
		case c.direct && c.fromOwnNode && c.toPod:
			kinds[key] = probes
		case c.direct && scrapers[clientOf(key)] && (c.toPod || c.toNode || mayGoToANode(key, all)):
			kinds[key] = scrapes
		}
	}
	return kinds
}

// mayGoToANode reports whether an edge goes to an outside address on a port that its client also calls on other nodes.
// A node has such an address just before it joins, and after it has left.
func mayGoToANode(key edgeKey, all map[edgeKey]calls) bool {
	toNodes := edgeKey{key[0], key[1], otherNode.namespace, otherNode.name, portOf(key)}
	return serverOf(key) == card{name: labels.NameWorld} && all[toNodes].direct
}

func isDirect(r *history.Row) bool {
	onlyReads := r.Request.Protocol != "HTTP" || r.Request.Method == http.MethodGet
	return r.Protocol == types.ProtoTCP && !r.ViaService && !r.From.Forwarded && r.LastPort == 0 && onlyReads
}

// findScrapers returns the pods that call many workloads directly, also in another namespace.
// An ingress controller does the same, but has clients outside the cluster.
func findScrapers(all map[edgeKey]calls) map[card]bool {
	type targets struct {
		workloads map[card]bool
		byPort    map[string]int
		elsewhere bool
	}
	byClient := map[card]*targets{}
	public := map[card]bool{}
	for key, c := range all {
		from, to := clientOf(key), serverOf(key)
		public[to] = public[to] || c.fromOutside
		if !c.direct || !c.toPod || from.namespace == "" || from == to {
			continue
		}

		if byClient[from] == nil {
			byClient[from] = &targets{workloads: map[card]bool{}, byPort: map[string]int{}}
		}
		t := byClient[from]
		t.workloads[to] = true
		t.byPort[portOf(key)]++
		t.elsewhere = t.elsewhere || to.namespace != from.namespace
	}

	scrapers := map[card]bool{}
	for from, t := range byClient {
		many := len(t.workloads) >= scrapedOnAnyPort
		for _, workloads := range t.byPort {
			many = many || workloads >= scrapedOnOnePort
		}
		scrapers[from] = many && t.elsewhere && !public[from]
	}
	return scrapers
}

// routineOf returns the kinds of the routine edges by their field Flow. Without a history, known is nil.
func routineOf(edges []*flowv1.Edge, known map[edgeKey]string, hasHostClients bool) map[string]string {
	kinds := map[string]string{}
	for _, e := range edges {
		if kind := kindOf(keyOf(e), known, hasHostClients); kind != "" {
			kinds[e.Flow] = kind
		}
	}
	return kinds
}

// kindOf returns the kind of a routine edge, or "". If workloads run in the nodes' network, a call from there
// is routine only as a probe, because it may be that of an ingress controller.
func kindOf(key edgeKey, known map[edgeKey]string, hasHostClients bool) string {
	switch {
	case portOf(key) == "53/UDP" || portOf(key) == "53/TCP":
		return lookups
	case known[key] != "":
		return known[key]
	case serverOf(key) == apiServer:
		return apiCalls
	case isNode(serverOf(key)), isNode(clientOf(key)) && !hasHostClients:
		return nodeCalls
	}
	return ""
}
