package ui

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"connectrpc.com/connect"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	observerpb "github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/mesh/podname"
	"github.com/weirnet/weir/pkg/hubble/wire"
)

// rowFields matches the fields of filters that a row of the history has.
var rowFields = regexp.MustCompile(`^((source_|destination_)?(ip|pod|label|fqdn|service|workload|namespace|cluster_name)` +
	`|(destination_)?port|type|protocol|verdict|traffic_direction|ip_version)$`)

// drawMap answers with the edges of the history and the rings, and adds the fields "modes", "routine", "closed", "unreviewed",
// "hostNetwork", and "coverage" with "briefGaps" or else "ringOnly".
func (p *Page) drawMap(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	text, err := p.mapOf(ctx, r.FormValue("q"), r.FormValue("since"), r.FormValue("namespace"))
	reply(w, "application/json", text, err)
}

func (p *Page) mapOf(ctx context.Context, filter, span, namespace string) ([]byte, error) {
	filters, err := p.Filters(filter)
	begin, badTime := since(span)
	if err := cmp.Or(err, badTime); err != nil {
		return nil, err
	}
	m, err := p.Source.GetMap(ctx, &flowv1.GetMapRequest{Filters: filters, Since: begin})
	if err != nil {
		return nil, err
	}

	s, err := p.history.get(ctx, span)
	if err != nil {
		reason := "the history cannot be read: " + err.Error()
		if connect.CodeOf(err) == connect.CodeUnimplemented {
			reason = "this agent or relay keeps no history; upgrade it"
		}
		nameAPIServerInRings(m)
		return withFields(m, map[string]any{"ringOnly": reason, "routine": routineOf(m.Edges, nil, false)})
	}

	hostClients := s.hostNetworkClients()
	fields := map[string]any{"modes": s.modes(), "unreviewed": s.unreviewed, "hostNetwork": hostClients}
	edges := wire.Map{}
	if field := unknownField(filters); field != "" {
		fields["ringOnly"] = "the history cannot be filtered by " + field
	} else {
		wanted, err := wire.Compile(filters, false)
		if err != nil {
			return nil, err
		}
		edges = s.edges(wanted)
		fields["coverage"] = s.Summary(namespace).Lines()
		fields["briefGaps"] = s.hasOnlyBriefGaps(namespace)
	}

	for _, e := range edges {
		e.Time = nil // a flow of the ring is the better example, because it has its rule
	}
	for _, e := range m.Edges {
		nameAPIServer(e, s.apiPorts)
		s.shareCards(e)
		if fields["ringOnly"] != nil || !s.takesPodForOutside(e) {
			edges.Add(e)
		}
	}

	fields["closed"] = s.closeDenials(edges)
	s.clearAudits(edges)
	edges.Fill(m)

	fields["routine"] = routineOf(m.Edges, s.routine, len(hostClients) > 0)
	return withFields(m, fields)
}

// unknownField returns a field of the filters that a row of the history lacks, or "".
func unknownField(filters *flowv1.Filters) string {
	for _, f := range slices.Concat(filters.GetAllow(), filters.GetDeny()) {
		for _, field := range slices.Sorted(maps.Keys(f.Fields)) {
			if !rowFields.MatchString(field) {
				return field
			}
		}
	}
	return ""
}

// namespaces returns those of the rings and of the last map.
func (p *Page) namespaces(ctx context.Context) (*observerpb.GetNamespacesResponse, error) {
	m, err := p.Source.GetNamespaces(ctx, &observerpb.GetNamespacesRequest{})
	if s := p.history.last.Load(); err == nil && s != nil {
		m.Namespaces = s.menuOf(m.Namespaces)
	}
	return m, err
}

// menuOf adds the namespaces of the record to those of the rings. As on the map, a peer stands for all its namespaces.
func (s *snapshot) menuOf(ofRings []*observerpb.Namespace) (menu []*observerpb.Namespace) {
	examples := map[*history.End]string{}
	for _, r := range s.rows {
		examples[r.From] = r.Example.FromPod
		examples[r.To] = r.Example.ToPod
	}

	names := map[string]bool{}
	ofPeers := map[string]bool{}
	for e, pod := range examples {
		name := wire.Printable(e.Namespace())
		if peer := podname.Peer(pod); peer != "" && name != "" {
			ofPeers[name] = true
			name = peerPrefix + wire.Printable(peer) + ")"
		}
		names[name] = true
	}

	for _, n := range ofRings {
		if !ofPeers[n.Namespace] { // the rings do not say whose it is
			names[n.Namespace] = true
		}
	}
	delete(names, "")

	for _, name := range slices.Sorted(maps.Keys(names)) {
		menu = append(menu, &observerpb.Namespace{Namespace: name})
	}
	return menu
}
