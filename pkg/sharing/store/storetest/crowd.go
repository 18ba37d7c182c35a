package storetest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// crowd starts the pods of one Deployment on all nodes at once. Their namespace then gets another
// label. Each node prefers a number of its own.
func (b Backend) crowd(t *testing.T) {
	nodes := make([]Node, 8)
	if testmode.Long() {
		nodes = make([]Node, 200)
	}
	for i := range nodes {
		nodes[i] = b.start(t, i)
	}
	for round, set := range []labels.LabelArray{Set("deployment"), Set("deployment-with-another-namespace-label")} {
		got := make([]identity.NumericIdentity, len(nodes))
		var all sync.WaitGroup
		for i, n := range nodes {
			all.Go(func() {
				if err := retry(t, func(ctx context.Context) (err error) {
					got[i], err = n.Claim(ctx, set, identity.NumericIdentity(5000+1000*round+i))
					return err
				}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if len(slices.Compact(slices.Clone(got))) != 1 {
			t.Fatalf("%s has the numbers %v", set, got)
		}
		b.start(t, 0).Await(t, fmt.Sprint("one number for ", set), func(v View) bool {
			for id, other := range v.Identities {
				if other.Equal(set) && id != got[0] {
					return false
				}
			}
			return v.Identities[got[0]].Equal(set)
		})
	}
	t.Logf("%d nodes: 2 sets, 2 numbers", len(nodes))
}
