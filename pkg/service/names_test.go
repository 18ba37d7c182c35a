package service

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

func TestAnAddressHasANameOnlyWhileOneServiceUsesIt(t *testing.T) {
	places := []workload.Frontend{
		{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Proto: types.ProtoTCP},
		{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Proto: types.ProtoUDP},
		{Addr: netip.MustParseAddrPort("10.0.0.1:81"), Proto: types.ProtoTCP},
		{Addr: netip.MustParseAddrPort("[fd00::1]:80"), Proto: types.ProtoTCP},
	}
	dice := rand.New(rand.NewPCG(1, 2))
	index := newNameIndex()
	uses := map[workload.Frontend][]string{}
	for step := range 2000 {
		at := places[dice.IntN(len(places))]
		if i := dice.IntN(4); i < len(uses[at]) {
			index.remove(at, new(uses[at][i]))
			uses[at] = slices.Delete(uses[at], i, i+1)
		} else {
			name := fmt.Sprint("x/web-", dice.IntN(2))
			index.add(at, &name)
			uses[at] = append(uses[at], name)
		}

		for _, place := range places {
			var want string
			if names := slices.Compact(slices.Clone(uses[place])); len(names) == 1 {
				want = names[0]
			}
			require.Equal(t, want, index.only(place), "step %d: %s has %q", step, place, uses[place])
		}
	}

	for at, names := range uses {
		for _, name := range names {
			index.remove(at, &name)
		}
	}
	require.Equal(t, newNameIndex(), index)
}
