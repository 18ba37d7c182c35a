package restorer

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// node is a kernel as the survey sees it.
type node struct {
	links    []link.Host
	runs     map[int]bool
	lxc      map[netip.Addr]lxcmap.Info
	prefixes map[netip.Prefix]ipcachemap.Entry
	routes   []route.Route
	loaded   loader.Endpoint // for whom the programs are; zero: they do not say
	macs     map[uint16]types.MAC
	err      error // of every dump
}

type lxcOf struct{ *node }
type ipcacheOf struct{ *node }
type routesOf struct{ *node }

func (n lxcOf) Dump() (map[netip.Addr]lxcmap.Info, error)            { return n.lxc, n.err }
func (n ipcacheOf) Dump() (map[netip.Prefix]ipcachemap.Entry, error) { return n.prefixes, n.err }
func (n routesOf) List() ([]route.Route, error)                      { return n.node.routes, n.err }
func (n *node) Flags(id uint16) (lxcmap.Flags, error) {
	if id == 7 {
		return lxcmap.FlagAudit, nil
	}
	return 0, nil
}
func (n *node) MAC(id uint16) (types.MAC, error) { return n.macs[id], nil }
func (n *node) Limits(id uint16) (types.Bandwidth, error) {
	return types.Bandwidth{Egress: types.Limit{Rate: uint64(id) * 1_000_000}}, nil
}
func (n *node) attached(i int) (a attach.Attached, err error) {
	if n.runs[i] {
		a.From = 1
	}
	return a, nil
}

func (n *node) running(p uint32) (loader.Endpoint, error) {
	if p != 1 || n.loaded == (loader.Endpoint{}) {
		return loader.Endpoint{}, errors.New("it does not say")
	}
	return n.loaded, nil
}

func (n *node) take(t *testing.T, owner func(netip.Addr) (string, string)) *Survey {
	t.Helper()
	s, err := TakeSurvey(SurveyConfig{Logger: slog.New(slog.DiscardHandler), StateDir: t.TempDir(), BootID: "b", Links: func() ([]link.Host, error) { return n.links, nil },
		Attached: n.attached, Running: n.running, Endpoints: lxcOf{n}, Addresses: ipcacheOf{n}, Words: n, Limits: n, Routes: routesOf{n}, Owner: owner})
	require.NoError(t, err)
	return s
}

var (
	a1  = netip.MustParseAddr("10.0.0.1")
	mac = types.MAC{2, 0, 0, 0, 0, 1}
)

func TestN02ALinkIsKnownAgainByWhateverIsLeftOfIt(t *testing.T) {
	marked := link.Host{Name: "lxc0123456789ab", Index: 5, PeerIndex: 2, MAC: types.MAC{2, 0, 0, 0, 0, 9}, Marked: true,
		Mark: link.Mark{Endpoint: 7, Container: "c1", Interface: "eth0", PodMAC: mac, Network: "weir", UID: "u", Namespace: "x", Pod: "web"}}
	bare := marked
	bare.Mark, bare.Marked = link.Mark{}, false
	lxc := map[netip.Addr]lxcmap.Info{a1: {IfIndex: 5, Identity: 300, ID: 7, MAC: mac, NodeMAC: marked.MAC}}
	ipcache := map[netip.Prefix]ipcachemap.Entry{netip.PrefixFrom(a1, 32): {Identity: 300}}
	owner := func(netip.Addr) (string, string) { return "c1:eth0", "x/web" }
	for what, n := range map[string]*node{
		"endpoint map alone":                    {links: []link.Host{bare}, lxc: lxc},
		"mark, routes and ipcache":              {links: []link.Host{marked}, routes: []route.Route{{Addr: a1, IfIndex: 5}}, prefixes: ipcache},
		"mark, map that cannot be read in part": {links: []link.Host{marked}, lxc: lxc, err: errors.New("broken")},
	} {
		s := n.take(t, owner)
		require.Empty(t, s.Orphans, what)
		require.Len(t, s.Records, 1, what)
		r := s.Records[0]
		require.True(t, r.Made())
		require.Equal(t, []any{uint16(7), identity.NumericIdentity(300), mac, a1, "c1", "x/web", 5, 2, true},
			[]any{r.ID, r.Identity, r.MAC, r.IPv4, r.ContainerID, r.Pod.String(), r.IfIndex, r.PeerIndex, r.Audit}, what)
		require.Equal(t, types.Bandwidth{Egress: types.Limit{Rate: 7_000_000}}, r.AskedBandwidth, "a limit that only the runtime gave goes on")
	}
	s := (&node{links: []link.Host{bare}, lxc: lxc}).take(t, nil)
	require.Equal(t, "unknown-lxc0123456789ab", s.Records[0].ContainerID, "nobody knows whose it is")

	s = (&node{links: []link.Host{bare}, runs: map[int]bool{5: true}}).take(t, nil)
	require.Empty(t, s.Records)
	require.Len(t, s.Orphans, 1)
	require.Contains(t, s.Orphans[0].Reason, "number")
	require.True(t, s.Unsure)

	s = (&node{links: []link.Host{{Name: "lxc0123456789ab", Index: 5, Marked: true, Mark: link.Mark{Container: "c"}}, bare}}).take(t, nil)
	require.Empty(t, s.Records, "an ADD that never came to an endpoint, and a link of somebody else")
	require.Empty(t, s.Orphans)

	twin := bare
	twin.Index = 6
	s = (&node{links: []link.Host{bare, twin}, runs: map[int]bool{6: true}, lxc: map[netip.Addr]lxcmap.Info{
		a1: lxc[a1], a1.Next(): {IfIndex: 6, Identity: 301, ID: 7, MAC: mac, NodeMAC: mac}}}).take(t, nil)
	require.Len(t, s.Records, 1)
	require.Len(t, s.Orphans, 1)
	require.Contains(t, s.Orphans[0].Reason, "another endpoint")
	require.False(t, s.Unsure)

	n := &node{lxc: lxc}
	s, err := TakeSurvey(SurveyConfig{Logger: slog.New(slog.DiscardHandler), StateDir: t.TempDir(), BootID: "b", Links: func() ([]link.Host, error) { return nil, errors.New("interrupted") },
		Attached: n.attached, Running: n.running, Endpoints: lxcOf{n}, Addresses: ipcacheOf{n}, Words: n, Limits: n, Routes: routesOf{n}})
	require.NoError(t, err)
	require.True(t, s.Unsure, "there may be any link")
}

// Where neither mark nor maps say whose a link is, the programs on it do, so that its
// number is no free one, also where it has no policy.
func TestN02TheProgramsOfALinkSayWhoseTheyAre(t *testing.T) {
	h := link.Host{Name: "lxc0123456789ab", Index: 5, PeerIndex: 2, MAC: types.MAC{2, 0, 0, 0, 0, 9}}
	n := &node{links: []link.Host{h}, runs: map[int]bool{5: true}, loaded: loader.Endpoint{ID: 7, Identity: 300, IfIndex: 5, MAC: mac, IPv4: a1}}
	s := n.take(t, nil)
	require.False(t, s.Unsure)
	require.Len(t, s.Records, 1)
	r := s.Records[0]
	require.Equal(t, []any{uint16(7), identity.NumericIdentity(300), mac, a1}, []any{r.ID, r.Identity, r.MAC, r.IPv4})
	require.Equal(t, []identity.NumericIdentity{300}, s.Busy)

	n.lxc = map[netip.Addr]lxcmap.Info{a1.Next(): {IfIndex: 5, Identity: 301, ID: 8, MAC: mac, NodeMAC: h.MAC}}
	r = n.take(t, nil).Records[0]
	require.Equal(t, []any{uint16(8), identity.NumericIdentity(301), a1.Next()}, []any{r.ID, r.Identity, r.IPv4}, "programs of before may run on: the map is newer")

	n.lxc, n.loaded.IfIndex = nil, 6
	require.True(t, n.take(t, nil).Unsure, "loaded for another link")
}

// Programs do not have the MAC of the pod, and mark and endpoint map only the one that
// the link was made with.
func TestN29TheMACOfALinkIsTheOneThatWasLearned(t *testing.T) {
	h := link.Host{Name: "lxc0123456789ab", Index: 5, PeerIndex: 2, MAC: types.MAC{2, 0, 0, 0, 0, 9}}
	learned := types.MAC{2, 0, 0, 0, 0, 0x77}
	n := &node{links: []link.Host{h}, runs: map[int]bool{5: true}, loaded: loader.Endpoint{ID: 7, Identity: 300, IfIndex: 5, IPv4: a1}, macs: map[uint16]types.MAC{7: learned}}
	require.Equal(t, learned, n.take(t, nil).Records[0].MAC)
	n.lxc = map[netip.Addr]lxcmap.Info{a1: {IfIndex: 5, Identity: 300, ID: 7, MAC: mac, NodeMAC: h.MAC}}
	require.Equal(t, learned, n.take(t, nil).Records[0].MAC)
	n.macs = nil
	require.Equal(t, mac, n.take(t, nil).Records[0].MAC)
}

// A container of no pod, and a mode of its own, are known from the mark.
func TestN02ALinkSaysTheModeOfItsEndpointAndThatItIsNoPod(t *testing.T) {
	h := link.Host{Name: "lxc0123456789ab", Index: 5, PeerIndex: 2, Marked: true, Mark: link.Mark{Container: "c1", Interface: "eth0", Enforcement: "always", Standalone: true}}
	n := &node{links: []link.Host{h}, lxc: map[netip.Addr]lxcmap.Info{a1: {IfIndex: 5, Identity: 300, ID: 7, MAC: mac, NodeMAC: h.MAC}}}
	r := n.take(t, nil).Records[0]
	require.Equal(t, policytypes.EnforcementOf(policytypes.ModeAlways), r.Enforcement)
	require.True(t, r.Standalone)
	require.True(t, r.PodSeen, "labels that are not known do not take the place of those that are")
	n.links[0].Mark = link.Mark{Container: "c1", Interface: "eth0"}
	r = n.take(t, nil).Records[0]
	require.Equal(t, policytypes.EnforcementNode, r.Enforcement)
	require.False(t, r.Standalone || r.PodSeen)
}

// A mode that this version does not know may allow less than the node's: the link stays
// as it is.
func TestN02ALinkWithAModeThatIsNotKnownIsNotTakenOver(t *testing.T) {
	h := link.Host{Name: "lxc0123456789ab", Index: 5, PeerIndex: 2, Marked: true, Mark: link.Mark{Container: "c1", Interface: "eth0", Enforcement: "future"}}
	s := (&node{links: []link.Host{h}, runs: map[int]bool{5: true}, lxc: map[netip.Addr]lxcmap.Info{a1: {IfIndex: 5, Identity: 300, ID: 7, MAC: mac, NodeMAC: h.MAC}}}).take(t, nil)
	require.Empty(t, s.Records)
	require.Len(t, s.Orphans, 1)
	require.EqualValues(t, 7, s.Orphans[0].Number)
	require.Contains(t, s.Orphans[0].Reason, `mode "future"`)
}

func TestN25NumbersComeFromRecordsAndPrefixes(t *testing.T) {
	block, pod := netip.MustParsePrefix("10.0.0.0/24"), netip.PrefixFrom(a1, 32)
	n := &node{prefixes: map[netip.Prefix]ipcachemap.Entry{
		block: {Identity: 1<<24 + 1, PrefixIdentity: 1<<24 + 1},
		pod:   {Identity: 300, PrefixIdentity: 1<<24 + 2},
	}, links: []link.Host{{Index: 5, Marked: true}}, lxc: map[netip.Addr]lxcmap.Info{a1: {IfIndex: 5, Identity: 300, ID: 7, MAC: mac}}}
	s := n.take(t, nil)
	require.Equal(t, identity.IdentityMap{
		1<<24 + 1: labels.NewLabelArray(labels.CIDRLabel(block), labels.WorldLabel(block.Addr())),
		1<<24 + 2: labels.NewLabelArray(labels.CIDRLabel(block)),
	}, s.Identities())

	none := func(identity.NumericIdentity) labels.LabelArray { return nil }
	web := labels.NewLabelArray(labels.New("k8s", "app", "web"))
	s.Label(none, func(endpoint.Pod) labels.LabelArray { return nil }, nil)
	require.Empty(t, s.Records[0].Labels)
	s.Label(none, func(endpoint.Pod) labels.LabelArray { return web }, func(identity.NumericIdentity, labels.LabelArray) error { return errors.New("it is held for others") })
	require.Empty(t, s.Records[0].Labels)
	s.Label(none, func(endpoint.Pod) labels.LabelArray { return web }, func(n identity.NumericIdentity, _ labels.LabelArray) error {
		require.EqualValues(t, 300, n)
		return nil
	})
	require.Equal(t, web, s.Records[0].Labels)
	require.Equal(t, web, s.Identities()[300])
}

// The kernel has no names of ports: without those of the Pod object the first build after
// a lost record would cut what policies allow by them.
func TestN02ALinkWithoutRecordHasThePortsOfItsPod(t *testing.T) {
	n := &node{links: []link.Host{{Index: 5, Marked: true, Mark: link.Mark{Namespace: "shop", Pod: "api"}}}, lxc: map[netip.Addr]lxcmap.Info{a1: {IfIndex: 5, Identity: 300, ID: 7, MAC: mac}}}
	http, sql := policytypes.NamedPorts{{Name: "http", Proto: types.ProtoTCP}: 8080}, policytypes.NamedPorts{{Name: "sql", Proto: types.ProtoTCP}: 5432}
	s := n.take(t, nil)
	s.Records = append(s.Records, endpoint.Record{Spec: endpoint.Spec{ID: 8}, Wish: endpoint.Wish{NamedPorts: sql}})
	s.Name(func(p endpoint.Pod) policytypes.NamedPorts {
		require.Equal(t, "shop/api", p.String(), "a record that is whole is believed")
		return http
	})
	require.Equal(t, http, s.Records[0].NamedPorts)
	require.Equal(t, sql, s.Records[1].NamedPorts)
}
