package ui

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
)

// maxUnchosenEdges is the size of the largest map that is sent whole although a namespace is chosen.
const maxUnchosenEdges = 2000

// rowFields matches the fields of filters that a row of the history has.
var rowFields = regexp.MustCompile(`^((source_|destination_)?(ip|pod|label|fqdn|service|workload|namespace|cluster_name)` +
	`|(destination_)?port|type|protocol|verdict|traffic_direction|ip_version)$`)

// drawMap answers with the edges of the history and the rings, and adds the fields "modes", "routine", "closed", "unknown",
// "unreviewed", "hostNetwork", and "coverage" with "briefGaps" or else "ringOnly". Of a large map it sends only the edges of
// the chosen namespace, which the field "only" then names.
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

	s, err := p.history.get(ctx, span)
	if err != nil {
		return p.mapOfRings(ctx, &flowv1.GetMapRequest{Filters: filters, Since: begin}, err)
	}

	// A node may answer although it keeps no history.
	field := unknownField(filters)
	if field == "" && s.isWhole {
		begin = timestamppb.New(s.Until)
	}
	m, err := p.Source.GetMap(ctx, &flowv1.GetMapRequest{Filters: filters, Since: begin})
	if err != nil {
		return nil, err
	}

	hostClients := s.hostNetworkClients()
	fields := map[string]any{"modes": s.modes(), "unreviewed": s.unreviewed, "hostNetwork": hostClients}
	var d *drawing
	if field != "" {
		fields["ringOnly"] = "the history cannot be filtered by " + field
		d = s.drawChosen(m)
	} else {
		wanted, err := wire.Compile(filters, false)
		if err != nil {
			return nil, err
		}
		fields["coverage"] = s.Summary(namespace).Lines()
		fields["briefGaps"] = s.hasOnlyBriefGaps(namespace)
		d = s.draw(s.drawRecord(filter, wanted), m)
	}

	// With all edges, the page changes the level without a wait. Its own namespaces, such as (nodes), are not ours.
	if len(d.edges) > maxUnchosenEdges && namespace != "" && !strings.HasPrefix(namespace, "(") {
		d.keepNamespace(namespace)
		fields["only"] = namespace
	}

	d.edges.Fill(m)
	fields["closed"], fields["unknown"] = d.closed, d.unknown
	fields["routine"] = routineOf(m.Edges, s.routine, len(hostClients) > 0)
	return withFields(m, fields)
}

// mapOfRings is for agents whose history cannot be read.
func (p *Page) mapOfRings(ctx context.Context, q *flowv1.GetMapRequest, noHistory error) ([]byte, error) {
	m, err := p.Source.GetMap(ctx, q)
	if err != nil {
		return nil, err
	}
	reason := "the history cannot be read: " + noHistory.Error()
	if connect.CodeOf(noHistory) == connect.CodeUnimplemented {
		reason = "this agent or relay keeps no history; upgrade it"
	}

	nameAPIServerInRings(m)
	d := newDrawing()
	for _, e := range m.Edges {
		d.addFlows(e, len(m.UnavailableNodes) > 0)
	}
	d.edges.Fill(m)
	return withFields(m, map[string]any{"ringOnly": reason, "unknown": d.unknown, "routine": routineOf(m.Edges, nil, false)})
}

// ringEdges gives the edges of the rings the cards of the record.
func (s *snapshot) ringEdges(m *flowv1.GetMapResponse) wire.Map {
	edges := wire.Map{}
	for _, e := range m.Edges {
		nameAPIServer(e, s.apiPorts)
		s.shareCards(e)
		edges.Add(e)
	}
	return edges
}

// drawnRecord is the part of a map that stays the same for all polls of a snapshot. Nobody changes it.
type drawnRecord struct {
	*drawing
	filter      string
	connections map[edgeKey][]*connection
}

// drawRecord draws the connections that a filter wants, and remembers those of the last filter.
func (s *snapshot) drawRecord(filter string, wanted func(*flow.Flow) bool) *drawnRecord {
	if last := s.drawn.Load(); last != nil && last.filter == filter {
		return last
	}

	r := &drawnRecord{drawing: newDrawing(), filter: filter, connections: s.byEdge(wanted)}
	for _, connections := range r.connections {
		r.addConnections(s, connections)
	}
	s.drawn.Store(r)
	return r
}

// draw returns the connections of the record. The rings add the denials since then, because one end's denial decides.
// They add other edges only for the nodes that keep no history.
func (s *snapshot) draw(record *drawnRecord, rings *flowv1.GetMapResponse) *drawing {
	d, recorded := record.clone(), record.connections

	silent := 0
	for _, n := range s.Nodes {
		if n.IsSilent() {
			silent++
		}
	}
	lacksHistory := silent > len(rings.UnavailableNodes)

	for key, e := range s.ringEdges(rings) {
		isNewDenial := e.Denied > 0 && e.Time.AsTime().After(s.Until) && !slices.ContainsFunc(recorded[key], (*connection).isStopped)
		if isNewDenial || (lacksHistory && recorded[key] == nil) {
			d.addFlows(e, len(rings.UnavailableNodes) > 0)
		}
	}
	return d
}

// drawChosen returns the pairs and ports that a filter has found in the rings. It may have matched the flows of only one
// end, so the states are those of the record.
func (s *snapshot) drawChosen(rings *flowv1.GetMapResponse) *drawing {
	d := newDrawing()
	for key, e := range s.ringEdges(rings) {
		if connections := s.allEdges()[key]; connections != nil {
			d.addConnections(s, connections)
		} else {
			d.addFlows(e, len(rings.UnavailableNodes) > 0)
		}
	}
	return d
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
		if peer := mesh.PeerOf(pod); peer != "" && name != "" {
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
