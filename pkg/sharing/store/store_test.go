package store

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
)

func TestCandidatesAreAllNumbersOnceAndNamesNeverChange(t *testing.T) {
	set, err := labels.ParseArray("k8s:app=web")
	require.NoError(t, err)
	require.Equal(t, "25ztcmzjtupcrcej6kbxxilt7h", SetName(set), "stored objects have this name")
	all := slices.Collect(Candidates(set, 300))
	require.EqualValues(t, 300, all[0])
	require.Equal(t, all[1], slices.Collect(Candidates(set, 1<<16))[0], "a number outside the range is not preferred")
	slices.Sort(all)
	require.Len(t, slices.Compact(all), 65536-256)
	require.True(t, Shareable(all[0]) && Shareable(all[len(all)-1]))
}

func TestEndpointsOutsideThisMachineNeedTLS(t *testing.T) {
	for url, want := range map[string]string{
		"http://127.0.0.1:2379": "", "http://[::1]:2379": "", "unix:///run/etcd": "",
		"http://192.0.2.1:2379": "has no TLS", "https://etcd:2379": "etcd-certificates", "192.0.2.1:2379": "no URL", "https://etcd": "no URL",
	} {
		if err := (Etcd{Endpoints: []string{url}}).Validate(); want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want)
		}
	}
}
