package names

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/namesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// rig plays the kernel, the clock and the agent.
type rig struct {
	*Table
	kernel   map[netip.Addr]namesmap.Entry
	fail     error
	now      uint32
	away     bool
	wanted   [][]types.NameMatch
	policy   []types.NameSet
	numbered [][]types.NameMatch // by identity / 2
	problems map[wire.Problem]int
}

func (r *rig) Dump() (map[netip.Addr]namesmap.Entry, error) { return maps.Clone(r.kernel), nil }

func (r *rig) Put(entries map[netip.Addr]namesmap.Entry) error {
	if r.fail == nil {
		maps.Copy(r.kernel, entries)
	}
	return r.fail
}

func (r *rig) Delete(addrs ...netip.Addr) error {
	for _, a := range addrs {
		delete(r.kernel, a)
	}
	return nil
}

func newRig(selectors ...types.NameMatch) *rig {
	r := &rig{kernel: map[netip.Addr]namesmap.Entry{}, now: 1, problems: map[wire.Problem]int{}, numbered: [][]types.NameMatch{nil}}
	r.restart(nil)
	for _, s := range selectors {
		r.number(s)
	}
	return r
}

func (r *rig) restart(saved []Record) {
	r.Table, _ = New(Config{Kernel: r, Hold: time.Second, Now: func() uint32 { return r.now }, Count: func(p wire.Problem) { r.problems[p]++ },
		Want: func(s []types.NameMatch) bool { r.wanted = append(r.wanted, s); return !r.away }}, saved)
	r.SetPolicy(r.policy, 0)
}

func (r *rig) number(selectors ...types.NameMatch) {
	id := identity.NumericIdentity(2 * len(r.numbered))
	r.numbered, r.policy = append(r.numbered, selectors), append(r.policy, types.NameSet{Selectors: selectors, IPv4: id, IPv6: id + 1})
	r.SetPolicy(r.policy, 0)
}

func (r *rig) remove(s types.NameMatch) {
	r.policy = slices.DeleteFunc(r.policy, func(set types.NameSet) bool { return slices.Contains(set.Selectors, s) })
	r.SetPolicy(r.policy, 0)
}

func (r *rig) grant() {
	for ; len(r.wanted) > 0; r.wanted = r.wanted[1:] {
		r.number(r.wanted[0]...)
	}
}

func (r *rig) pass(seconds uint32) { r.now += seconds; r.Sweep() }

func addr(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
}

func (r *rig) learn(name string, n int, ttl uint32) func() {
	return r.Learn(wire.Answer{Names: []string{name}, Addrs: []netip.Addr{addr(n)}, TTL: ttl})
}

// at prints the selectors that the programs find for an address.
func (r *rig) at(n int) string {
	if e := r.kernel[addr(n)]; e.Expires > r.now {
		return fmt.Sprint(r.numbered[e.Identity/2])
	}
	return "[]"
}

func TestAnAddressLivesForItsTTLWithinTheBounds(t *testing.T) {
	for ttl, life := range map[uint32]uint32{0: 300, 1: 300, 900: 900, 1 << 31: maxTTL} {
		r := newRig("a")
		require.Nil(t, r.learn("a", 1, ttl))
		r.learn("a", 1, 0) // a later answer shortens nothing: another pod has the first
		r.pass(life)
		require.Equal(t, "[a]", r.at(1))
		r.pass(1)
		require.Empty(t, r.kernel)
		require.Empty(t, r.List())
	}
}

func TestCorrection3AnAnswerIsHeldUntilItsSetHasANumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig("a", "b", "c", "d")
		r.learn("a", 1, 0)
		hold := r.learn("b", 1, 0)
		require.Nil(t, r.learn("a", 1, 0), "the first name works, so its answers do not wait")
		time.AfterFunc(time.Millisecond, r.grant)
		hold()
		require.Equal(t, "[a b]", r.at(1))
		require.Empty(t, r.problems)
		synctest.Wait()

		r.learn("c", 1, 0)()
		require.Equal(t, "[a b]", r.at(1))
		r.grant()
		require.Equal(t, "[a b c]", r.at(1), "a late number is still written")

		r.away = true
		require.Nil(t, r.learn("d", 1, 0), "nobody waits for an agent that is away")
		r.pass(2 * grace)
		require.Equal(t, "[a b c]", r.at(1))
		require.Equal(t, 2, r.problems[wire.NamesLate])
	})
}

func TestCorrection3TheOldestOfTooManyHeldAnswersIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, released := newRig("a", "b"), make(chan int, maxHeld+1)
		r.learn("a", 1, 0)
		for i := range maxHeld + 1 {
			hold := r.learn("b", 1, 0)
			go func() { hold(); released <- i }()
		}
		synctest.Wait()
		require.Len(t, released, 1)
		require.Zero(t, <-released)
		r.grant()
		synctest.Wait()
		require.Len(t, released, maxHeld)
		require.Equal(t, 1, r.problems[wire.NamesLate])
		require.Zero(t, r.held.Len())
	})
}

// A file of names opens only its own addresses, and only for a selected name.
func FuzzSavedNames(f *testing.F) {
	f.Add(`[{"name":"a.x","addr":"1.2.3.4","ttl":9,"seen":1,"expires":99},{"name":"b","addr":"::1","expires":99},{}]`)
	f.Fuzz(func(t *testing.T, file string) {
		var saved []Record
		if json.Unmarshal([]byte(file), &saved) != nil {
			return
		}
		const selector types.NameMatch = "*.x"
		r := newRig(selector)
		r.restart(saved)
		r.Sweep()
		require.LessOrEqual(t, len(r.List()), len(saved))
		for addr := range r.kernel {
			require.True(t, slices.ContainsFunc(saved, func(s Record) bool { return s.Addr == addr && selector.Matches(s.Name) }))
		}
	})
}

func TestAnExpiredSelectorEndsEvenWithoutTheAgent(t *testing.T) {
	r := newRig("a", "b", "c")
	r.learn("a", 1, 0)
	r.learn("b", 1, 900)
	r.learn("c", 1, 900)
	r.grant()
	r.pass(301)
	require.Equal(t, "[a b c]", r.at(1), "b and c go on while their set is made")
	r.pass(grace)
	require.Contains(t, []string{"[b]", "[c]"}, r.at(1))
}

func TestALostFileClosesNothing(t *testing.T) {
	r := newRig("a", "b")
	r.learn("a", 1, 0)
	saved := r.Records()
	r.learn("a", 1, 900)
	r.learn("b", 2, 0)
	before := maps.Clone(r.kernel)
	for _, file := range [][]Record{saved, nil} {
		r.restart(file)
		require.Equal(t, before, r.kernel)
	}
	r.remove("b")
	require.Len(t, r.kernel, 1)
	r.pass(901)
	require.Empty(t, r.kernel)
}

func TestAFailedWriteIsToldAndRepeated(t *testing.T) {
	r := newRig("a")
	r.fail = errors.New("no memory")
	require.Nil(t, r.learn("a", 1, 0))
	require.Equal(t, 1, r.problems[wire.NamesFull])
	r.fail = nil
	r.pass(1)
	require.Equal(t, "[a]", r.at(1))
}

func TestTrap12EverNewNamesStayWithinLimitsAndSpareOtherSelectors(t *testing.T) {
	r := newRig("*.flood", "a")
	r.learn("a", 1<<20, 0)
	for i := range 100_000 {
		r.learn(fmt.Sprint(i, ".flood"), i, 0)
	}
	r.learn("a", 2<<20, 0)
	require.Equal(t, "[a][a][*.flood]", r.at(1<<20)+r.at(2<<20)+r.at(0))
	require.Equal(t, maxPerSelector+2, len(r.kernel))
	require.Equal(t, maxRecords, len(r.history.byKey))
	require.Equal(t, 100_000-maxPerSelector, r.problems[wire.NamesFull])
	r.pass(301)
	require.Zero(t, len(r.addresses)+len(r.counts)+len(r.kernel))
	require.Equal(t, maxPerSelector+2, r.problems[wire.NamesExpired])
}

func TestTheKernelHasExactlyTheSelectorsOfTheLiveNames(t *testing.T) {
	all := []types.NameMatch{"*.x", "a.*", "a.x", "b.y"}
	rapid.Check(t, func(t *rapid.T) {
		r, inForce, live := newRig(), map[types.NameMatch]bool{}, [2]map[string]uint32{{}, {}}
		t.Repeat(map[string]func(*rapid.T){
			"learn": func(t *rapid.T) {
				name := rapid.SampledFrom([]string{"a.x", "b.x", "a.y", "b.y", "*.x"}).Draw(t, "name")
				n, ttl := rapid.IntRange(0, 1).Draw(t, "address"), rapid.Uint32Range(300, 900).Draw(t, "ttl")
				r.learn(name, n, ttl)
				live[n][name] = max(live[n][name], r.now+ttl)
			},
			"policy": func(t *rapid.T) {
				s := rapid.SampledFrom(all).Draw(t, "selector")
				if inForce[s] = !inForce[s]; inForce[s] {
					r.number(s)
				} else {
					r.remove(s)
				}
			},
			"time":    func(t *rapid.T) { r.pass(rapid.Uint32Range(100, 400).Draw(t, "seconds")) },
			"restart": func(*rapid.T) { r.restart(r.Records()) },
			"": func(t *rapid.T) {
				r.grant()
				for n, names := range live {
					want := map[types.NameMatch]bool{}
					for name, until := range names {
						for s, on := range inForce {
							if on && until >= r.now && s.Matches(name) {
								want[s] = true
							}
						}
					}
					require.Equal(t, fmt.Sprint(slices.Sorted(maps.Keys(want))), r.at(n))
				}
			},
		})
	})
}
