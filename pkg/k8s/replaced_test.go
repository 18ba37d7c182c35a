package k8s

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNodesThatAReplacedStoreLacksAreHeldForTenMinutes(t *testing.T) {
	const nodes = "/api/v1/nodes"
	for name, end := range map[string]func(*fixture){
		"the time is over": func(*fixture) { pass(2 * time.Minute) },
		"it is accepted":   func(f *fixture) { f.m.Accept() },
	} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.names[nodes] = []string{"back", "gone"}
			f.start()
			f.change(func() { f.uid, f.names[nodes] = "second", nil })
			pass(holdReplaced - time.Minute)
			require.Equal(t, "back gone a", f.objects(), name)
			require.Contains(t, f.warnings(), "objects of the kind Node vanished")
			f.change(f.cut) // a further list changes nothing
			f.event(nodes, "ADDED", f.object("back"))
			require.Equal(t, "back gone a", f.objects(), name)
			end(f)
			require.Equal(t, "back a", f.objects(), name)
			require.Empty(t, f.warnings())
		})
	}
}
