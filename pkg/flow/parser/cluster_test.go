package parser

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

// fakeCluster gives all its remote pods the identity 1000, like the replicas of a workload.
type fakeCluster struct {
	pods     map[netip.Addr]*workload.Pod
	services []loadbalancer.Service
}

func (c *fakeCluster) Pod(_, _ string) *workload.Pod    { return nil }
func (c *fakeCluster) Services() []loadbalancer.Service { return c.services }
func (c *fakeCluster) At(a netip.Addr) (identity.NumericIdentity, *workload.Pod) {
	if c.pods[a] == nil {
		return 9, nil
	}
	return 1000, c.pods[a]
}

// replace gives an address to a new remote pod; with an empty name, to none.
func (c *fakeCluster) replace(p *Parser, a netip.Addr, name string) {
	if old := c.pods[a]; old != nil {
		delete(c.pods, a)
		p.PodChanged(old, true)
	}
	if name != "" {
		c.pods[a] = &workload.Pod{Namespace: "shop", Name: name, IPs: []netip.Addr{a}, Workload: "Deployment/web"}
		p.PodChanged(c.pods[a], false)
	}
}

func withCluster() (*Parser, *fakeCluster) {
	c := &fakeCluster{pods: map[netip.Addr]*workload.Pod{}}
	return New(fakeIdentities{1000: app("web"), 9: app("world")}, &fakeRules{}, c), c
}

// Events are read up to 200 ms late, while 100 local and 100 remote addresses change their pods.
func TestNoWrongNameWhile200PodsChurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := withCluster()
		random := rand.New(rand.NewPCG(1, 2))
		var truth [200]string
		var rows [100]*endpoint.Row
		addr := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }
		renew := func(i int) {
			if truth[i] = fmt.Sprint("pod-", random.Int()); i >= len(rows) {
				c.replace(p, addr(i), truth[i])
				return
			}
			if rows[i] != nil {
				p.Observe(deleted(rows[i]))
			}
			rows[i] = attached(truth[i], 1000)
			rows[i].ID, rows[i].IPv4 = uint16(i+1), addr(i)
			p.Observe(created(rows[i]))
		}
		for i := range truth {
			renew(i)
		}
		for range 1000 {
			var waiting []monitor.Event
			var want []string
			for range 100 {
				time.Sleep(time.Millisecond)
				i := random.IntN(len(truth))
				e := from(time.Now(), 1000)
				e.Source.Addr = addr(i)
				waiting, want = append(waiting, e), append(want, "shop/"+truth[i])
				if time.Sleep(time.Millisecond); random.IntN(20) == 0 {
					renew(i)
				}
			}
			for i, e := range waiting {
				require.Equal(t, want[i], p.Flow(e).Source.Pod, e.Source.Addr)
			}
		}
	})
}

func TestARemotePodKeepsItsNameForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := withCluster()
		c.replace(p, podAddr, "a")
		require.Empty(t, p.remotes.pods, "a pod without events takes no memory")
		c.replace(p, podAddr, "")
		time.Sleep(59 * time.Second)
		require.Equal(t, &flow.End{Identity: 1000, Labels: app("web"), Pod: "shop/a", Workload: "Deployment/web"}, p.Flow(from(time.Now(), 1000)).Source.End)
		time.Sleep(2 * time.Second)
		require.Empty(t, p.Flow(from(time.Now(), 1000)).Source.Pod)
	})
}

func TestAnEndHasThePodsOfItsOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := withCluster()
		opened := time.Now()
		c.replace(p, podAddr, "a")
		p.Flow(from(opened, 1000))
		time.Sleep(10 * time.Second)
		c.replace(p, podAddr, "b")
		time.Sleep(60 * time.Second)
		p.Flow(from(time.Now(), 1000))
		f := p.Ended(ctmap.Flow{
			Initiator: netip.AddrPortFrom(podAddr, 4000), Responder: netip.AddrPortFrom(worldAddr, 53), Protocol: 17,
			Opened: 100, Expires: 163, Packets: 2, Bytes: 90, IngressRule: 17,
		}, time.Now(), 170*time.Second)
		require.Equal(t, &flow.Closed{How: "expired", Opened: opened, Ended: opened.Add(3 * time.Second), Packets: 2, Bytes: 90, Ingress: flow.Rule{ID: 17}}, f.Closed)
		require.Equal(t, "shop/a", f.Source.Pod)
		require.Equal(t, app("world"), f.Destination.Labels)
	})
}

func TestAServiceIsNamedOnlyIfItIsCertain(t *testing.T) {
	p, c := withCluster()
	service := func(name string) loadbalancer.Service {
		return loadbalancer.Service{Service: &workload.Service{Namespace: "shop", Name: name},
			Frontends: []loadbalancer.Frontend{{Backends: []loadbalancer.Backend{{Addr: netip.AddrPortFrom(worldAddr, 80)}}}}}
	}
	direct := from(time.Now(), 9)
	through := direct
	through.Service = true
	require.Empty(t, p.Flow(through).Destination.Service)
	c.services = []loadbalancer.Service{service("a")}
	require.Equal(t, "shop/a", p.Flow(through).Destination.Service)
	require.Zero(t, testing.AllocsPerRun(10, func() { p.Flow(through) }))
	require.Empty(t, p.Flow(direct).Destination.Service)
	c.services = []loadbalancer.Service{service("a"), service("b"), service("c")}
	require.Empty(t, p.Flow(through).Destination.Service)
}

func TestADNSNameBelongsToThePodThatAsked(t *testing.T) {
	p, _ := withCluster()
	p.Observe(created(attached("web", 1000)))
	for _, name := range []string{"a.test", "b.test", "a.test"} {
		f := p.Access(wire.Access{Time: time.Now(), Source: netip.AddrPortFrom(podAddr, 4000), SourceIdentity: 1000, Verdict: wire.Audit,
			DNS: &wire.DNS{Name: name, Addrs: []netip.Addr{worldAddr}}})
		require.Equal(t, "audit", f.Outcome())
	}
	require.Equal(t, []string{"a.test", "b.test"}, p.Flow(from(time.Now(), 1000)).Destination.Names)
	require.Empty(t, p.Flow(from(time.Now().Add(time.Hour), 1000)).Destination.Names)
	p.Observe(created(attached("db", 1000)))
	require.Empty(t, p.Flow(from(time.Now(), 1000)).Destination.Names)
}

func TestTheMatchFollowsFromPeersAndPorts(t *testing.T) {
	peers, port, proto := []policytypes.Peer{{}}, []policytypes.Port{{Port: 80}}, []policytypes.Port{{Proto: 6}}
	for want, r := range map[flow.Match]policytypes.Rule{
		flow.MatchAll: {}, flow.MatchL3: {Peers: peers}, flow.MatchL4: {Ports: port}, flow.MatchProto: {Ports: proto},
		flow.MatchL3L4: {Peers: peers, Ports: port}, flow.MatchL3Proto: {Peers: peers, Ports: proto},
	} {
		r.Ref.Index = 1
		rules := &fakeRules{refs: map[policytypes.RuleID]policytypes.RuleRef{17: r.Ref}, inForce: []*policytypes.Policy{{Rules: []policytypes.Rule{{}, r}}}}
		require.Equal(t, want, New(fakeIdentities{}, rules, &fakeCluster{}).Flow(from(time.Now(), 9)).Match)
	}
}

func TestAQuietEndpointHasNoEnds(t *testing.T) {
	p, _ := withCluster()
	row := attached("web", 1000)
	for _, row.Quiet = range []bool{true, false} {
		p.Observe(created(row))
		require.Equal(t, !row.Quiet, p.ReportsEnd(ctmap.Flow{ResponderID: row.ID}))
		require.True(t, p.ReportsEnd(ctmap.Flow{InitiatorID: row.ID + 1, ResponderID: row.ID}))
	}
}
