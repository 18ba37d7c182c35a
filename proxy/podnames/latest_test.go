package podnames

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// connect notes a use as the programs do.
func (r *rig) connect(pod uint16, n int) {
	e := r.kernel[r.key(pod, n)]
	require.Greater(r.t, e.End(), r.now, "address %d is closed", n)
	e.UsedUntil = r.now + e.Idle
	r.kernel[r.key(pod, n)] = e
}

func TestANameInUseKeepsTheAddressesOfItsLatestAnswer(t *testing.T) {
	const outdated, used, spare, otherName = 1, 2, 3, 4
	r := newRig(t, 1, "a", "b")
	r.Learn(answer(1, 0, "a", outdated))
	r.pass(1)
	latest := answer(1, 0, "a", used)
	latest.Addrs = append(latest.Addrs, addr(spare))
	r.Learn(latest)
	r.Learn(answer(1, 0, "b", otherName))
	for second := range 2000 {
		if second%200 == 0 {
			r.connect(1, used)
			r.restart(r.Save())
		}
		r.pass(1)
		require.Equal(t, "[a]", r.at(1, spare), second)
	}
	require.Equal(t, "[][]", r.at(1, outdated)+r.at(1, otherName))
	for range defaultMinTTL {
		r.pass(1)
	}
	require.Equal(t, "[][]", r.at(1, used)+r.at(1, spare))
}

func TestRecordsPastTheirTTLMakeRoom(t *testing.T) {
	for name, addresses := range map[string]int{"all are used, under several names": 2999, "few are used": 1 << 20} {
		r := newRig(t, 1, "*.s3", "db")
		r.Learn(answer(1, 0, "db", 1<<21))
		for i := range 30_000 {
			r.now = uint32(1 + i/300)
			if r.Learn(answer(1, 0, fmt.Sprint(i%7, ".s3"), i%addresses)); i%8 == 0 {
				r.connect(1, i%addresses)
			}
		}
		require.Zero(t, r.problems[wire.NamesFull], name)
		require.Equal(t, "[*.s3][db]", r.at(1, 0)+r.at(1, 1<<21), name)
	}
}

func TestAPodAtItsLimitGetsEachNewAddressAndKeepsThoseInUse(t *testing.T) {
	const hour = 3600
	for _, first := range []int{0, firstIPv6} {
		inUse, unused := first+1<<20, first+1<<21
		r := newRig(t, 1, "*.crawl")
		learn := func(n int) {
			a := answer(1, 0, fmt.Sprint(n, ".crawl"), n)
			a.TTL = hour
			r.Learn(a)
			require.Equal(t, "[*.crawl]", r.at(1, n))
		}

		learn(inUse)
		learn(unused)
		for i := range 2 * limits[classOwn].pod {
			r.now = uint32(2 + i/300)
			learn(first + i)
			if i%1000 == 0 {
				r.connect(1, inUse)
			}
		}
		require.Positive(t, r.problems[wire.NamesFull])
		require.Equal(t, "[*.crawl][]", r.at(1, inUse)+r.at(1, unused))
	}
}
