package filesource

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

// absentMirror knows only the egress policies that were restored, as while the API server is away.
type absentMirror struct {
	fakeMirror
	held map[string]string
}

func (m *absentMirror) Restore(_, key string) { m.held[key] = source.Held }

func (m *absentMirror) Kinds() []source.Kind {
	return append(m.fakeMirror.Kinds(), source.Kind{Name: egress.Kind, Stored: true, Objects: m.held})
}

func TestReleasedEgressPoliciesAreRestoredWithoutAnAPIServer(t *testing.T) {
	const name = "egress/data/sources/index.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		s, repo, _, _ := newSource(t)
		s.cfg.DataDir = f.Path("egress/data")
		s.pipeline.Options.EgressGateway = true
		s.pipeline.Mirror = &absentMirror{held: map[string]string{}}
		require.NoError(t, s.Restore())
		scan(t, s)

		for _, policy := range []string{"rates", "bank", "backup"} {
			restored := repo.policies[egress.Kind+"//"+policy]
			require.Len(t, restored, 1, policy)
			require.False(t, restored[0].Gateway.Refused(), policy)
		}

		const gateways = "kubernetes/CiliumEgressGatewayPolicy"
		var released struct {
			Index struct{ Sources map[string]json.RawMessage }
		}
		f.Decode(name, &released)
		formats.RequireWhole(t, released.Index.Sources[gateways], s.store.Index().Sources[gateways])
	})
}
