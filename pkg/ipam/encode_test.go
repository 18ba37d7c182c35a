package ipam

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestTheFileHasThePresentLeasesWhateverWasWrittenBefore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f, leases := &file{}, map[string]*Lease{}
		for i, owner := range rapid.SliceOf(rapid.SampledFrom([]string{"a", "b", "c", `"}`})).Draw(t, "owners") {
			switch {
			case leases[owner] == nil:
				leases[owner] = &Lease{Owner: owner}
			case rapid.Bool().Draw(t, "release"):
				delete(leases, owner)
			default:
				leases[owner].Expires = time.Unix(int64(i), 0).UTC()
			}
			want := []leaseRecord{}
			for _, owner := range slices.Sorted(maps.Keys(leases)) {
				want = append(want, leaseRecord{Owner: owner, Expires: leases[owner].Expires})
			}
			data, err := f.encode(leases, nil)
			require.NoError(t, err)
			got, err := decode(data)
			require.NoError(t, err)
			require.Equal(t, want, got.leases)
		}
	})
}
