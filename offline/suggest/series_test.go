package suggest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow/drop"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func TestSummedEventsGiveTheSameSuggestionAsSingleOnes(t *testing.T) {
	web, db := podActor(0, "x", map[string]string{"app": "web"}), podActor(1, "x", map[string]string{"app": "db"})
	talks := []talk{{web, db, wtypes.ProtoTCP, 80}, {web, db, wtypes.ProtoTCP, 81}, {web, others()[0], wtypes.ProtoTCP, 80}}

	event := rapid.Custom(func(t *rapid.T) gen.Event {
		direction := rapid.SampledFrom([]gen.Direction{gen.DirectionEgress, gen.DirectionIngress}).Draw(t, "direction")
		e := rapid.SampledFrom(talks).Draw(t, "talk").event(direction, gen.VerdictAllow)
		e.Source.Port = rapid.Uint16Range(40000, 40002).Draw(t, "source port")
		e.Time = time.Date(2026, 1, rapid.IntRange(1, 2).Draw(t, "day"), rapid.IntRange(0, 23).Draw(t, "hour"), 0, 0, 0, time.UTC)

		switch rapid.IntRange(0, 6).Draw(t, "kind") {
		case 1:
			e.Type = gen.EventDrop
			e.Verdict, e.Reason = gen.VerdictDeny, drop.Policy.String()
		case 2:
			e.Type = gen.EventAudit
			e.Verdict, e.Reason = gen.VerdictDeny, drop.Policy.String()
		case 3:
			e.Type = gen.EventEnd
		case 4:
			e.Type = gen.EventL7
			e.L7 = gen.FlowRequest{Protocol: "HTTP", Method: "GET", Path: rapid.SampledFrom([]string{"/a", "/a?q", "/b"}).Draw(t, "path")}
			e.L7.Status = rapid.SampledFrom([]int{0, 101, 200}).Draw(t, "status")
		}
		return e
	})

	rapid.Check(t, func(t *rapid.T) {
		events := rapid.SliceOfN(event, 20, 60).Draw(t, "events")
		var single []*traffic.Series
		for _, e := range events {
			single = append(single, &traffic.Series{Event: e, Count: 1, First: e.Time, Last: e.Time, SourcePorts: []uint16{e.Source.Port}})
		}

		want, err := suggest.FromEvents(single, nil, suggest.Options{})
		require.NoError(t, err)
		got, err := suggest.From(events, nil, suggest.Options{})
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}
