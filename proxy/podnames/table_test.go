package podnames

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
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// rig plays the kernel, the clock and the agent. Server n has the identity 1000+n.
type rig struct {
	*Table
	t           require.TestingT
	kernel      map[podnamesmap.Key]podnamesmap.Entry
	calls       int
	fail        error
	now         uint32
	pods        map[uint16]*wire.Client
	own, shared map[int][]uint16 // by server
	flows       map[uint16]int
	wanted      [][]types.NameMatch
	policy      wire.Policy // identity 2n+2 is NameSets[n]
	problems    map[wire.Problem]int
}

func (r *rig) Dump() (map[podnamesmap.Key]podnamesmap.Entry, error) { return maps.Clone(r.kernel), nil }

func (r *rig) Get(k podnamesmap.Key) (podnamesmap.Entry, bool) {
	r.calls++
	e, found := r.kernel[k]
	return e, found
}

func (r *rig) Put(keys []podnamesmap.Key, entries []podnamesmap.Entry) error {
	for i := 0; r.fail == nil && i < len(keys); i++ {
		r.calls++
		r.kernel[keys[i]] = entries[i]
	}
	return r.fail
}

func (r *rig) Delete(keys []podnamesmap.Key) error {
	for i := 0; r.fail == nil && i < len(keys); i++ {
		delete(r.kernel, keys[i])
	}
	return r.fail
}

// newRig has the pods 1 to n in namespaces of their own. Each may ask server 0.
func newRig(t require.TestingT, n uint16, selectors ...types.NameMatch) *rig {
	r := &rig{t: t, kernel: map[podnamesmap.Key]podnamesmap.Entry{}, now: 1, pods: map[uint16]*wire.Client{},
		own: map[int][]uint16{}, shared: map[int][]uint16{}, problems: map[wire.Problem]int{}}
	for id := uint16(1); id <= n; id++ {
		r.pods[id] = &wire.Client{Endpoint: id, IfIndex: 1, Namespace: fmt.Sprint("n", id), Name: "p", Selectors: selectors}
		r.own[0] = append(r.own[0], id)
	}
	r.restart(State{})
	for _, s := range selectors {
		r.wanted = append(r.wanted, []types.NameMatch{s})
	}
	r.number()
	r.judge()
	return r
}

func (r *rig) restart(saved State) {
	text, err := json.Marshal(saved)
	require.NoError(r.t, err)
	var read State
	require.NoError(r.t, json.Unmarshal(text, &read))
	r.Table, err = New(Config{
		Kernel: r, Hold: 4 * time.Second, Now: func() uint32 { return r.now }, Count: func(p wire.Problem) { r.problems[p]++ },
		IfIndex: func(id uint16) uint32 { return r.pods[id].IfIndex }, WantTrust: func() {},
		Want: func(s []types.NameMatch) bool { r.wanted = append(r.wanted, s); return true },
		Flows: func(visit func(uint16, netip.Addr)) {
			for pod, n := range r.flows {
				visit(pod, addr(n))
			}
		},
	}, r.policy, read)
	require.NoError(r.t, err)
}

func (r *rig) number() {
	for _, s := range r.wanted {
		id := identity.NumericIdentity(2*len(r.policy.NameSets) + 2)
		r.policy.NameSets = append(r.policy.NameSets, types.NameSet{Selectors: s, IPv4: id, IPv6: id + 1})
	}
	r.wanted = nil
	r.SetPolicy(r.policy)
}

func (r *rig) verdicts() (trust wire.Trust) {
	for _, s := range r.Resolvers() {
		s.Own, s.Shared = r.own[int(s.Identity-1000)], r.shared[int(s.Identity-1000)]
		trust.Resolvers = append(trust.Resolvers, s)
	}
	for _, c := range r.pods {
		trust.Clients = append(trust.Clients, *c)
	}
	return trust
}

func (r *rig) judge() { r.SetTrust(r.verdicts()) }

func (r *rig) pass(seconds uint32) { r.now += seconds; r.Sweep() }

// firstIPv6 is the lowest number for which addr returns an IPv6 address.
const firstIPv6 = 1 << 30

func addr(n int) netip.Addr {
	if n >= firstIPv6 {
		return netip.AddrFrom16([16]byte{0xfd, 13: byte(n >> 16), byte(n >> 8), byte(n)})
	}
	return netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
}

func answer(pod uint16, server int, name string, n int) wire.Answer {
	return wire.Answer{Names: []string{name}, Addrs: []netip.Addr{addr(n)}, Endpoint: pod,
		Server: netip.AddrPortFrom(addr(server), 53), ServerIdentity: uint32(1000 + server)}
}

func (r *rig) key(pod uint16, n int) podnamesmap.Key {
	return podnamesmap.NewKey(pod, r.pods[pod].IfIndex, addr(n))
}

// at prints the selectors that the programs find.
func (r *rig) at(pod uint16, n int) string {
	if e := r.kernel[r.key(pod, n)]; e.End() > r.now {
		return fmt.Sprint(r.policy.NameSets[e.Identity/2-1].Selectors)
	}
	return "[]"
}

func TestUseKeepsAnAddressOpenForThatPodAlone(t *testing.T) {
	r := newRig(t, 3, "a")
	r.shared[0], r.flows = r.own[0], map[uint16]int{2: 1}
	r.Learn(answer(1, 0, "a", 1))
	r.judge()
	for range 9 {
		e := r.kernel[r.key(1, 1)]
		e.UsedUntil = r.now + e.Idle
		r.kernel[r.key(1, 1)] = e
		r.pass(200)
		r.restart(r.Save())
		require.Equal(t, "[a][a]", r.at(1, 1)+r.at(2, 1))
	}
	require.Equal(t, "[]", r.at(3, 1))
	r.flows = nil
	r.pass(500)
	r.flows = map[uint16]int{2: 1}
	r.pass(500)
	require.Equal(t, "[][]", r.at(1, 1)+r.at(2, 1))
	require.Len(t, r.Expired(), 3)
	r.pass(keepExpired)
	require.Empty(t, r.kernel)
}

func TestARepeatedAnswerIsCheap(t *testing.T) {
	r := newRig(t, 100, "a")
	r.shared[0] = r.own[0]
	r.Learn(answer(1, 0, "a", 1))
	r.judge()
	r.calls = 0
	r.Learn(answer(1, 0, "a", 1))
	require.Zero(t, r.calls)
	r.pass(100)
	r.Learn(answer(1, 0, "a", 1))
	require.Equal(t, 2, r.calls, "the copies are prolonged later")
	r.pass(150)
	r.now += 150
	require.Equal(t, "[a]", r.at(100, 1))
}

func TestAVerdictEndsNoAnswerThatIsNewerOrOfAPendingPod(t *testing.T) {
	r := newRig(t, 2, "a")
	r.Learn(answer(2, 1, "a", 1))
	r.pods[2].Pending = true
	stale := r.verdicts()
	r.Learn(answer(1, 1, "a", 1))
	r.pods[3] = &wire.Client{Endpoint: 3, IfIndex: 1}
	r.Learn(answer(3, 1, "a", 1))
	require.False(t, r.SetTrust(stale))
	require.Len(t, r.kernel, 3)
	r.pods[2].Pending = false
	require.True(t, r.SetTrust(r.verdicts()))
	require.Empty(t, r.kernel)
}

func TestAServerWithAReusedIdentityInheritsNoTrust(t *testing.T) {
	r := newRig(t, 2, "a")
	r.shared[0] = r.own[0]
	r.Learn(answer(1, 0, "a", 1))
	trust := r.verdicts()
	trust.Resolvers[0].Gone = true
	r.SetTrust(trust)
	r.Learn(answer(1, 0, "a", 2))
	require.Equal(t, "[a][]", r.at(2, 1)+r.at(2, 2))
}

func TestAnAnswerWaitsForASlowAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1, "a", "b", "c")
		r.Learn(answer(1, 0, "a", 1))
		hold := r.Learn(answer(1, 0, "b", 1))
		require.Nil(t, r.Learn(answer(1, 0, "a", 1)))
		time.AfterFunc(3*time.Second, r.number)
		hold(t.Context())
		require.Equal(t, "[a b]", r.at(1, 1))
		require.Empty(t, r.problems)

		r.Learn(answer(1, 0, "c", 1))(t.Context())
		r.pass(5)
		require.Nil(t, r.Learn(answer(1, 0, "c", 1)), "a number that does not come delays only the first answers")
		require.Equal(t, 2, r.problems[wire.NamesLate])
	})
}

func TestWithoutAFileAddressesStayOpenAndCanStillBeEnded(t *testing.T) {
	r := newRig(t, 1, "*.x", "b")
	r.Learn(answer(1, 0, "a.x", 1))
	r.Learn(answer(1, 0, "b", 2))
	r.Learn(answer(1, 1, "b", 3))
	before := maps.Clone(r.kernel)
	r.restart(State{})
	r.pass(1)
	require.Equal(t, before, r.kernel)
	r.judge()
	_, err := r.Clean("a.x")
	require.NoError(t, err)
	require.Equal(t, "[][b][]", r.at(1, 1)+r.at(1, 2)+r.at(1, 3))
}

func TestAFailedWriteIsReportedAndRepeated(t *testing.T) {
	r := newRig(t, 1, "a", "b")
	r.Learn(answer(1, 0, "a", 1))
	r.fail = errors.New("no memory")
	r.Learn(answer(1, 0, "b", 2))
	require.Equal(t, 1, r.problems[wire.NamesFull])
	_, err := r.Clean("a")
	require.ErrorIs(t, err, r.fail)
	r.fail = nil
	r.pass(1)
	require.Equal(t, "[][b]", r.at(1, 1)+r.at(1, 2))
}

func TestOneNamespaceLeavesRoomForOthers(t *testing.T) {
	r := newRig(t, 10, "*.x", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j")
	for id := uint16(2); id <= 10; id++ {
		r.pods[id].Namespace = "flood"
	}
	r.shared[0] = r.own[0]
	r.Learn(answer(1, 0, "a", 0))
	r.judge()
	for n := range 1024 {
		a := answer(2, 1, "z", n)
		for bit := range 10 {
			if n>>bit&1 == 1 {
				a.Names = append(a.Names, string(rune('a'+bit)))
			}
		}
		r.Learn(a)
		r.Learn(answer(2, n, "z", n))
	}
	require.Len(t, r.wanted, maxRequested)
	require.Len(t, r.resolvers, maxResolvers+1)
	for n := range 140_000 {
		r.Learn(answer(uint16(2+n%9), 0, "n.x", 2000+n))
	}
	require.LessOrEqual(t, r.quota.node[classOwn], limits[classOwn].node/2+1)
	r.Learn(answer(1, 5000, "n.x", 0))
	r.number()
	require.Equal(t, "[*.x a]", r.at(1, 0))
	r.pass(301)
	require.Empty(t, r.quota.namespaces)
	require.Len(t, r.kernel, 10*maxPodTombstones)
}

func TestManyNamesOfOneAddressTakeLittleRoom(t *testing.T) {
	r := newRig(t, 1, "*.x")
	for n := range 200 {
		r.Learn(answer(1, 0, fmt.Sprint(n, ".x"), 1))
		r.pass(1)
	}
	require.Len(t, r.List(), mergeAbove+1)
	r.pass(299)
	require.Equal(t, "[*.x]", r.at(1, 1))
}

// The model keeps every answer. Pod 3 only listens, so that it tells what is shared.
func TestEachPodHasExactlyTheAnswersThatItTrusts(t *testing.T) {
	type fact struct {
		pod          uint16
		server, addr int
		name         string
	}
	selectors := []types.NameMatch{"*.x", "a.*", "b.y"}
	rapid.Check(t, func(t *rapid.T) {
		r, facts := newRig(t, 3, selectors...), map[fact]uint32{}
		r.own[1] = r.own[0]
		names, two := rapid.SampledFrom([]string{"a.x", "b.x", "a.y", "b.y", "c.y"}), rapid.IntRange(0, 1)
		t.Repeat(map[string]func(*rapid.T){
			"learn": func(t *rapid.T) {
				f := fact{uint16(1 + two.Draw(t, "pod")), two.Draw(t, "server"), two.Draw(t, "address"), names.Draw(t, "name")}
				r.Learn(answer(f.pod, f.server, f.name, f.addr))
				facts[f] = r.now + 301
			},
			"share": func(t *rapid.T) { r.shared[two.Draw(t, "server")] = []uint16{3}[:two.Draw(t, "on")] },
			"distrust": func(t *rapid.T) {
				s := two.Draw(t, "server")
				r.own[s], r.shared[s] = []uint16{2}, nil
				r.judge()
				r.own[s] = []uint16{1, 2, 3}
				maps.DeleteFunc(facts, func(f fact, _ uint32) bool { return f.server == s && f.pod == 1 })
			},
			"clean": func(t *rapid.T) {
				name := names.Draw(t, "name")
				_, err := r.Clean(types.NameMatch(name))
				require.NoError(t, err)
				maps.DeleteFunc(facts, func(f fact, _ uint32) bool { return f.name == name })
			},
			"reuse an id": func(*rapid.T) { r.pods[3].IfIndex++ },
			"time":        func(t *rapid.T) { r.pass(rapid.Uint32Range(50, 200).Draw(t, "seconds")) },
			"restart":     func(*rapid.T) { r.restart(r.Save()) },
			"": func(t *rapid.T) {
				r.judge()
				r.number()
				for pod := range r.pods {
					for n := range 2 {
						var live []string
						for f, end := range facts {
							if f.addr == n && end > r.now && (f.pod == pod || slices.Contains(r.shared[f.server], pod)) {
								live = append(live, f.name)
							}
						}
						require.Equal(t, fmt.Sprint(types.Selecting(selectors, live...)), r.at(pod, n), "pod %d", pod)
					}
				}
			},
		})
	})
}
