package suggest

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestOnlyWideningMakesPatternsOfNames(t *testing.T) {
	callTo := func(names ...string) gen.Event {
		return gen.Event{
			Type:        gen.EventVerdict,
			Verdict:     gen.VerdictAllow,
			Direction:   gen.DirectionEgress,
			Proto:       "TCP",
			Source:      gen.EventPeer{IP: "10.0.0.2", Labels: []string{"k8s:io.kubernetes.pod.namespace=shop", "k8s:app=web"}},
			Destination: gen.EventPeer{IP: "192.0.2.1", Port: 443, Labels: []string{"reserved:world"}, Names: names},
		}
	}
	textOf := func(r Result, err error) string {
		require.NoError(t, err)
		text, err := json.Marshal(r.Objects[0].Value)
		require.NoError(t, err)
		return string(text)
	}
	ofRow := func(e gen.Event, stored ...string) string {
		row, _ := history.RowOf(&e, func(string) bool { return false })
		if stored != nil {
			row.To = &history.End{Labels: row.To.Labels, Names: stored}
		}
		return textOf(FromHistory(traffic.Join([]*history.Row{&row}), nil, Options{}))
	}

	for _, sent := range []string{"*.storage.example", "**.storage.example", "*"} {
		for want, e := range map[string]gen.Event{"192.0.2.1": callTo(sent), "mine.storage.example": callTo(sent, "mine.storage.example")} {
			for _, text := range []string{ofRow(e), textOf(From([]gen.Event{e}, nil, Options{})), textOf(AllowBeside(e, types.Egress, nil, Surroundings{}))} {
				require.Contains(t, text, want)
				require.NotContains(t, text, `"toFQDNs":[{"matchPattern"`)
				require.NotContains(t, text, "*.storage")
			}
		}
	}

	require.NotContains(t, ofRow(callTo(), "*.storage.example"), "storage", "0.4.0 has stored such text")
	require.Contains(t, ofRow(callTo(), "**.storage.example"), `"matchPattern":"**.storage.example"`)
}
