package peers

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func prefixes(texts ...string) []netip.Prefix { return v1alpha1.Prefixes(texts) }

func localNode(name, address, pods string) *workload.Node {
	return &workload.Node{Name: name, Addresses: addresses([]string{address}), PodCIDRs: prefixes(pods)}
}

func nodeOfWest(name, address, pods string) meshapi.NodeSpec {
	return meshapi.NodeSpec{Peer: "west", Node: name, Addresses: []string{address}, PodCIDRs: []string{pods}}
}

func names(rows []*workload.Peer) (out []string) {
	for _, p := range rows {
		out = append(out, v1alpha1.Texts(p.PodCIDRs)...)
		for _, n := range p.Nodes {
			out = append(out, n.Name)
		}
	}
	return out
}

func TestThisClusterAndOlderPeersKeepTheirAddresses(t *testing.T) {
	local := []*workload.Node{
		localNode("n1", "192.0.2.1", "10.1.1.0/24"),
		localNode("stray", "192.0.2.2", "10.2.9.0/24"),
		{Name: "bridged", Addresses: addresses([]string{"192.0.2.3", "10.2.77.1"})},
		{Name: workload.APIServerService, APIServer: true, Addresses: addresses([]string{"203.0.113.1"})},
	}
	north := peer{
		Name:      "north",
		PodCIDRs:  prefixes("10.3.0.0/16"),
		NodeCIDRs: prefixes("192.0.2.0/24"),
		Nodes:     []meshapi.NodeSpec{{Node: "n1", Addresses: []string{"192.0.2.31"}}},
	}
	west := func(pods string, nodes ...meshapi.NodeSpec) peer {
		return peer{Name: "west", PodCIDRs: prefixes(pods), NodeCIDRs: prefixes("192.0.2.0/24", "10.1.0.0/16"), Nodes: nodes}
	}
	withNode := func(address, pods string) peer { return west("10.2.0.0/16", nodeOfWest("n1", address, pods)) }
	onlyRange := []string{"10.2.0.0/16"}

	for name, c := range map[string]struct {
		peer    peer
		want    []string
		refusal string
	}{
		"a node with a local name": {withNode("192.0.2.21", "10.2.1.0/24"), []string{"10.2.0.0/16", "n1@west"}, ""},
		"a replaced node and its heir": {
			west("10.2.0.0/16", nodeOfWest("a", "192.0.2.21", "10.2.1.0/24"), nodeOfWest("b", "192.0.2.21", "10.2.2.0/24")),
			[]string{"10.2.0.0/16", "a@west", "b@west"}, "",
		},
		"the name of this cluster":         {peer{Name: "east", PodCIDRs: prefixes("10.2.0.0/16")}, nil, "the name of this cluster"},
		"a range with a local node":        {west("0.0.0.0/0"), nil, "contains 192.0.2.1 of the node n1"},
		"a range with the API server":      {west("203.0.113.0/24"), nil, "contains 203.0.113.1 of the API server"},
		"a range inside local pods":        {west("10.1.1.128/25"), nil, "is inside 10.1.1.0/24 of the node n1"},
		"a range of an older peer":         {west("10.3.4.0/22"), nil, "overlaps with 10.3.0.0/16 of the peer north"},
		"pods outside the range":           {withNode("192.0.2.21", "10.4.1.0/24"), onlyRange, "in none of the podCIDRs"},
		"the pods of a local node":         {withNode("192.0.2.21", "10.2.8.0/23"), onlyRange, "overlaps with 10.2.9.0/24 of the node stray"},
		"the address of a local node":      {withNode("192.0.2.1", "10.2.1.0/24"), onlyRange, "192.0.2.1 of the node n1"},
		"the address of a local pod":       {withNode("10.1.1.7", "10.2.1.0/24"), onlyRange, "overlaps with 10.1.1.0/24"},
		"the address of an older peer":     {withNode("192.0.2.31", "10.2.1.0/24"), onlyRange, "of the node n1@north"},
		"an address outside the ranges":    {withNode("198.51.100.1", "10.2.1.0/24"), onlyRange, "in none of the nodeCIDRs"},
		"an address that no host can have": {withNode("127.0.0.1", "10.2.1.0/24"), onlyRange, "has no address"},
	} {
		t.Run(name, func(t *testing.T) {
			rows, refused := admit("east", local, []peer{north, c.peer})
			assert.Equal(t, append([]string{"10.3.0.0/16", "n1@north"}, c.want...), names(rows))
			if c.refusal == "" {
				assert.Empty(t, refused)
				return
			}
			require.Len(t, refused[c.peer.Name], 1)
			assert.Contains(t, refused[c.peer.Name][0], c.refusal)
		})
	}
}

func TestAPeerIsWarnedOfByThisNodesClock(t *testing.T) {
	begin := time.Now()
	at := func(seconds int) time.Time { return begin.Add(time.Duration(seconds) * time.Second) }
	connected := func(contact int) meshapi.PeerStatus { // the operator's clock is years behind
		return meshapi.PeerStatus{State: meshapi.Connected, KnownAs: "east", LastContact: new(metav1.Unix(int64(contact), 0))}
	}

	c := contact{}.next(connected(0), at(0)).next(connected(10), at(10)).next(connected(10), at(40))
	assert.Empty(t, c.stale("west", at(50)).Text)
	assert.Contains(t, c.stale("west", at(60)).Text, "has not advanced")
	assert.Empty(t, c.next(connected(70), at(70)).stale("west", at(70)).Text)
	assert.Contains(t, contact{}.next(meshapi.PeerStatus{}, at(0)).stale("west", at(60)).Text, "has not advanced", "no operator has seen it")

	oneSided := connected(80)
	oneSided.KnownAs = ""
	c = c.next(oneSided, at(80))
	assert.Empty(t, c.stale("west", at(90)).Text)
	assert.Contains(t, c.stale("west", at(115)).Text, "has not joined this cluster")

	for state, want := range map[meshapi.State]string{meshapi.Stale: "is stale", meshapi.Expired: "has expired", meshapi.Connected: "not up to date"} {
		text := c.next(meshapi.PeerStatus{State: state, Problem: "the token is refused"}, at(120)).stale("west", at(120)).Text
		assert.Contains(t, text, want)
		assert.Contains(t, text, "the token is refused")
	}

	for state, warned := range map[meshapi.ProbeState]bool{meshapi.Silent: true, meshapi.Answering: false, meshapi.Unanswered: false} {
		c.status.Probe.State = state
		assert.Equal(t, warned, c.silent("west").Text != "", state)
	}
}

// agent is a Watcher whose server is the test.
type agent struct {
	*Watcher
	t        *testing.T
	hadPeers chan bool
}

func (a *agent) WatchPeers(_ context.Context, hadPeers bool, _ func([]meshapi.WeirPeer, []meshapi.WeirPeerNode, error)) {
	a.hadPeers <- hadPeers
}

func startAgent(t *testing.T, dir string) *agent {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	a := &agent{t: t, hadPeers: make(chan bool, 1)}
	a.Watcher = New(Config{
		Cluster:  "east",
		DataDir:  dir,
		Server:   a,
		Tables:   rows,
		Changed:  func([]*workload.Peer) {},
		Warnings: health.New(),
		Logger:   slog.New(slog.DiscardHandler),
	})

	var running sync.WaitGroup
	running.Go(func() { a.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return a
}

func (a *agent) rows() []string { return names(a.cfg.Tables.Peers(a.cfg.Tables.DB.ReadTxn())) }

func (a *agent) await(rows []string, codes ...string) {
	a.t.Helper()
	require.EventuallyWithT(a.t, func(t *assert.CollectT) {
		var warned []string
		for _, w := range a.cfg.Warnings.List() {
			warned = append(warned, w.Code)
		}
		assert.Equal(t, rows, a.rows())
		assert.Equal(t, codes, warned)
	}, time.Minute, time.Millisecond)
}

func (a *agent) reportWest() {
	west := meshapi.WeirPeer{Spec: meshapi.PeerSpec{PodCIDRs: []string{"10.2.0.0/16"}, NodeCIDRs: []string{"192.0.2.0/24"}}}
	west.Name = "west"
	a.take([]meshapi.WeirPeer{west}, []meshapi.WeirPeerNode{
		{Spec: nodeOfWest("n1", "192.0.2.21", "10.2.1.0/24")},
		{Spec: meshapi.NodeSpec{Peer: "gone", Node: "n1", Addresses: []string{"192.0.2.31"}}},
	}, nil)
}

var wholeWest = []string{"10.2.0.0/16", "n1@west"}

func TestOnlyAnAnswerRemovesAPeerAlsoAfterARestart(t *testing.T) {
	dir := t.TempDir()
	first := startAgent(t, dir)
	assert.False(t, <-first.hadPeers)
	first.reportWest()
	first.Start()
	assert.Equal(t, wholeWest, first.rows())

	second := startAgent(t, dir)
	assert.True(t, <-second.hadPeers)
	second.take(nil, nil, errors.New("forbidden"))
	require.NoError(t, second.AwaitAnswer(t.Context()))
	second.Start()
	assert.Equal(t, wholeWest, second.rows())
	second.await(wholeWest, codeUnread)

	second.take(nil, nil, nil)
	second.await(nil)
	assert.NoFileExists(t, filepath.Join(dir, FileName))
}

func TestTheStoredPeersOfVersion1AreRead(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, FileName), []byte(`{"version": 1, "peers": [{"name": "west",
		"podCIDRs": ["10.2.0.0/16"], "nodeCIDRs": ["192.0.2.0/24"],
		"nodes": [{"peer": "west", "node": "n1", "addresses": ["192.0.2.21"], "podCIDRs": ["10.2.1.0/24"]}]}]}`), 0o600))
	a := startAgent(t, dir)
	a.Start()
	assert.Equal(t, wholeWest, a.rows())
}

func TestANewLocalNodeTakesItsAddressFromAPeer(t *testing.T) {
	a := startAgent(t, t.TempDir())
	a.Start()
	a.reportWest()
	a.await(wholeWest)

	txn := a.cfg.Tables.Write()
	txn.PutNode(localNode("n2", "192.0.2.21", "10.1.2.0/24"))
	txn.Commit()
	a.await([]string{"10.2.0.0/16"}, codeRefused)

	txn = a.cfg.Tables.Write()
	txn.DeleteNode("n2")
	txn.Commit()
	a.await(wholeWest)
}

func TestAPeerStaysOutdatedUntilItsNextContactAlsoAfterARestart(t *testing.T) {
	dir := t.TempDir()
	a := startAgent(t, dir)
	outdatedAfter := func(contact int64, state meshapi.State) bool {
		var outdated atomic.Bool
		a.ObserveOutdated(func(names []string) { outdated.Store(len(names) > 0) })

		west := meshapi.WeirPeer{Status: meshapi.PeerStatus{State: state, LastContact: new(metav1.Unix(contact, 0))}}
		west.Name = "west"
		a.take([]meshapi.WeirPeer{west}, nil, nil)
		a.Start()

		assert.Equal(t, !outdated.Load(), a.Follows("west"))
		return outdated.Load()
	}
	assert.False(t, outdatedAfter(10, meshapi.Connected))

	a.mu.Lock()
	a.findOutdated(time.Now().Add(operatorAfter))
	a.mu.Unlock()
	assert.True(t, outdatedAfter(10, meshapi.Connected), "no operator runs")

	a = startAgent(t, dir)
	assert.True(t, outdatedAfter(10, meshapi.Connected), "after a restart")
	assert.False(t, outdatedAfter(20, meshapi.Connected))
	assert.True(t, outdatedAfter(20, meshapi.Stale))
	assert.False(t, outdatedAfter(30, meshapi.Connected))

	a.take(nil, nil, errors.New("no answer"))
	assert.False(t, a.Follows("west"), "without the API server")
}
