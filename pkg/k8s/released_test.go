package k8s

import (
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRecordsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		log := slog.New(slog.DiscardHandler)
		formats.RequireWhole(t, f.Original("data/api-server/pod-prefixes.json"), LastPodPrefixes(f.Path("data"), log))
		formats.RequireWhole(t, f.Original("data/api-server/store.json"), New(Config{DataDir: f.Path("data"), Logger: log, Pools: true}).record)
	})
}

func TestReleasedDescriptionsAndCopiesOfPodsOpenWhole(t *testing.T) {
	const name, kind = "defaults/slices.json", "WeirEndpointSlice"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		texts := formats.Objects[json.RawMessage](f, name, kind)
		read := map[string]bool{}
		for i, s := range formats.Objects[v1alpha1.WeirEndpointSlice](f, name, kind) {
			formats.RequireWhole(t, texts[i], s)
			for _, e := range s.Spec.Endpoints {
				require.Equal(t, e.Description, Describe(describedPod(s.Spec.Node, e)))
				read["the entry of "+e.Pod] = true
			}
			for _, c := range s.Spec.Pods {
				require.Equal(t, c, CopyOf(podOf(c)))
				read["the copy of "+c.Pod] = true
			}
		}
		require.Subset(t, read, map[string]bool{"the entry of shop/web": true, "the copy of shop/exporter": true})
	})
}
