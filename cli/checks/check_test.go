package checks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

// test/kube runs the whole check, also with faults.
func TestAFailedCellSaysWhereItEnded(t *testing.T) {
	event := func(direction gen.Direction, outcome, to string, port uint16) []gen.Event {
		return []gen.Event{{Direction: direction, Outcome: outcome, Source: gen.EventPeer{IP: "10.0.1.2", Port: 40000}, Destination: gen.EventPeer{IP: to, Port: port}}}
	}
	type flows = map[string][]gen.Event
	direct := Cell{From: "a", To: "b", Address: "10.0.2.2:8080", source: "10.0.1.2"}
	denied, service := direct, Cell{From: "a", Address: "10.96.0.9:8080", source: direct.source}
	denied.Denied = true
	left, arrived := event(gen.DirectionEgress, "forwarded", "10.0.2.2", 8080), event(gen.DirectionIngress, "forwarded", "10.0.2.2", 8080)
	answer := []gen.Event{{Outcome: "dropped", Source: left[0].Destination, Destination: left[0].Source}}
	for _, c := range []struct {
		cell  Cell
		flows flows
		want  string
	}{
		{direct, flows{"a": event(gen.DirectionEgress, "dropped", "10.0.3.2", 8080), "b": event(gen.DirectionIngress, "dropped", "10.0.2.2", 8082)}, "the agent of a has no flow of it"},
		{direct, flows{"a": left}, "allowed on a, but did not reach 10.0.2.2"},
		{direct, flows{"a": left, "b": event(gen.DirectionIngress, "dropped", "10.0.2.2", 8080)}, "dropped on b"},
		{direct, flows{"a": left, "b": arrived}, "arrived on b, but the download did not finish"},
		{direct, flows{"a": answer, "b": arrived}, "dropped on a"},
		{denied, flows{"a": left, "b": arrived}, "must be denied, but b let it pass"},
		{denied, flows{"a": left}, "b did not judge it"},
		{service, flows{"a": left}, "did not reach 10.0.2.2"},
		{service, flows{"a": event(gen.DirectionEgress, "forwarded", "10.96.0.9", 8080)}, "a did not balance the cluster IP"},
	} {
		problem, _ := c.cell.trace(c.flows)
		require.Contains(t, problem, c.want)
	}
}
