package importer

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// list gives a table the objects of a list. It leaves out texts without readable metadata.
func list[V any](t *table[V], texts ...string) {
	rows := map[string]row[V]{}
	for _, text := range texts {
		var o object
		if json.Unmarshal([]byte(text), &o) == nil {
			key, r := t.read(o)
			rows[key] = r
		}
	}
	t.replace(rows)
}

func nodeText(name, address, prefix string) string {
	return fmt.Sprintf(`{"metadata": {"name": %q, "uid": "u"}, "spec": {"podCIDRs": [%q]}, "status": {"addresses": [{"type": "InternalIP", "address": %q}]}}`, name, prefix, address)
}

func setText(texts ...string) (name, text string) {
	set, _ := labels.ParseArray(texts...) // the importer must refuse a wrong one
	encoded, _ := json.Marshal(texts)
	return store.SetName(set), fmt.Sprintf(`{"metadata": {"name": "i-%s"}, "spec": {"labels": %s}}`, store.SetName(set), encoded)
}

func sliceText(address, set string) string {
	return fmt.Sprintf(`{"metadata": {"name": "n1-0", "resourceVersion": "7"},
 "spec": {"node": "n1", "endpoints": [{"addresses": [%q], "set": %q, "pod": "shop/web", "uid": "1"}]}}`, address, set)
}

// newWest returns a peer with the node n1 and no pods. Its ranges include those of the local node.
func newWest() *peer {
	m := newImporter(settings{grace: store.Grace, staleAfter: meshapi.StaleAfter, maxLabelSets: meshapi.MaxLabelSets})
	list(&m.nodes, nodeText("local", "192.0.2.100", "10.1.1.0/24"))
	list(&m.numbers)

	p := newPeer(m, &meshapi.WeirPeer{
		ObjectMeta: metav1.ObjectMeta{Name: "west"},
		Spec:       meshapi.PeerSpec{PodCIDRs: []string{"10.0.0.0/14"}, NodeCIDRs: []string{"192.0.2.0/24"}},
	})
	list(&p.theirs.nodes, nodeText("n1", "192.0.2.1", "10.2.1.0/24"))
	list(&p.theirs.agents)
	list(&p.theirs.sets)
	list(&p.theirs.slices)
	p.planNodes()
	return p
}

const firstCopy = "n1-0.west.mesh"

func newRound(p *peer) *round { return &round{peer: p, claims: map[string]labelSet{}, room: -1} }

// copyOfWeb has the pod of sliceText, with the labels "former".
func copyOfWeb(p *peer, version string) *v1alpha1.WeirEndpointSlice {
	return &v1alpha1.WeirEndpointSlice{ObjectMeta: p.copyMeta(firstCopy, version), Spec: v1alpha1.SliceSpec{
		Node:      "n1@west",
		Endpoints: []v1alpha1.Endpoint{{Addresses: []string{"10.2.1.5"}, Set: "former", Identity: 300, Pod: "shop/web", UID: "1"}},
	}}
}

func TestAPeerGetsAtMostTenThousandNumbers(t *testing.T) {
	p := newWest()
	name, text := setText("k8s:app=web")
	list(&p.theirs.sets, text)
	list(&p.theirs.slices, sliceText("10.2.1.5", name))
	for i := range 9_999 {
		p.numbers.rows[fmt.Sprint("west", i)] = row[number]{value: number{peer: "west"}}
		p.numbers.rows[fmt.Sprint("north", i)] = row[number]{value: number{peer: "north"}}
	}

	r := newRound(p)
	r.wantedSlice(firstCopy, nil)
	assert.Len(t, r.claims, 1)

	p.numbers.rows["last"] = row[number]{value: number{peer: "west"}}
	r = newRound(p)
	want, _ := r.wantedSlice(firstCopy, copyOfWeb(p, "7"))
	assert.Empty(t, r.claims)
	assert.Empty(t, want.Spec.Endpoints, "it does not keep its former labels")
	assert.Contains(t, p.refused[firstCopy][0].Reason, "more than 10000 label sets")
}

func TestOnlyTheSamePodKeepsItsLabelsWhileItsIdentityIsMissing(t *testing.T) {
	p := newWest()
	list(&p.theirs.slices, sliceText("10.2.1.5", "missing"))
	have := copyOfWeb(p, "7")
	want, _ := newRound(p).wantedSlice(firstCopy, have)
	assert.Equal(t, have.Spec, want.Spec)

	have.Spec.Endpoints[0].UID = "of a former pod"
	want, _ = newRound(p).wantedSlice(firstCopy, have)
	assert.Empty(t, want.Spec.Endpoints)
}

func TestAnIdentityCannotTakeTheNameOfOtherLabels(t *testing.T) {
	_, text := setText("k8s:app=web")
	_, err := parseLabelSet("west", []byte(strings.Replace(text, "app=web", "app=admin", 1)))
	assert.ErrorContains(t, err, "not the hash of its labels")
}

func TestAnOversizeObjectIsRefusedByName(t *testing.T) {
	p := newWest()
	list(&p.theirs.services,
		`{"metadata": {"namespace": "shop", "name": "api"}}`,
		fmt.Sprintf(`{"metadata": {"namespace": "shop", "name": "huge"}, "more": %q}`, strings.Repeat("x", 1<<20)))
	assert.Len(t, p.theirs.services.values(), 1)
	assert.Equal(t, []meshapi.Refusal{{Kind: "Service", Name: "shop/huge", Reason: "it has more than 1048576 bytes"}}, p.status(time.Now(), meshapi.Probe{}, nil).Refused)
}

func TestTheMarkerTellsAPeerWhichOfItsNodesAreRefused(t *testing.T) {
	p := newWest()
	clean := p.marker(nil)
	list(&p.theirs.nodes, nodeText("n1", "192.0.2.1", "10.2.1.0/24"), nodeText("far", "198.51.100.1", "10.2.2.0/24"))
	clear(p.dirty)
	p.planNodes()
	assert.True(t, p.dirty[p.markerName()])
	marker := p.marker(clean)
	assert.False(t, sameMarks(clean, marker))
	assert.Equal(t, marker, newPeer(p.importer, p.object).marker(marker), "a new leader keeps it")

	// The reader is called west by its peer.
	read := func(marker *v1alpha1.WeirEndpointSlice) []meshapi.Refusal {
		text, err := json.Marshal(marker)
		require.NoError(t, err)
		reader := newWest()
		list(&reader.theirs.markers, string(text))
		assert.Empty(t, reader.refusedByPeer("north"))
		return reader.status(time.Now(), meshapi.Probe{}, nil).RefusedByPeer
	}
	assert.Empty(t, read(clean))
	assert.Contains(t, fmt.Sprint(read(marker)), "Node far its address 198.51.100.1 is outside nodeCIDRs")

	marker.Annotations[refusedAnnotation] = "{"
	assert.Contains(t, fmt.Sprint(read(marker)), "cannot be read")
}

func TestTheGraceRunsOnlyWhileThePeerAnswers(t *testing.T) {
	p := newWest()
	list(&p.theirs.slices, sliceText("10.2.1.9", "older"))
	stays := func() bool {
		_, known := newRound(p).wantedSlice(firstCopy, copyOfWeb(p, "8"))
		return !known
	}
	assert.True(t, stays())

	away := time.Now().Add(time.Hour)
	p.theirs.slices.err = errors.New("away")
	p.passTime(away)
	p.theirs.slices.err = nil
	p.passTime(away.Add(store.Grace - time.Second))
	assert.True(t, stays())

	p.passTime(away.Add(store.Grace + time.Second))
	assert.False(t, stays())
}

func TestPodsExpireOnlyIfTheWeirPeerSaysSo(t *testing.T) {
	p := newWest()
	p.reached = true
	p.theirs.slices.listed = false
	p.passTime(p.since.Add(1000 * time.Hour))
	assert.Equal(t, meshapi.Stale, p.state(p.since.Add(1000*time.Hour)))

	p.object.Spec.ExpireAfter = &metav1.Duration{Duration: time.Hour}
	p.passTime(p.since.Add(59 * time.Minute))
	_, known := newRound(p).wantedSlice(firstCopy, copyOfWeb(p, "7"))
	assert.False(t, known)

	p.passTime(p.since.Add(61 * time.Minute))
	want, _ := newRound(p).wantedSlice(firstCopy, copyOfWeb(p, "7"))
	assert.Equal(t, v1alpha1.SliceSpec{Node: "n1@west"}, want.Spec)
	assert.Equal(t, meshapi.Expired, p.state(p.since.Add(61*time.Minute)))
}

func TestAnAddressStaysWithOnePeer(t *testing.T) {
	copyText := func(peer string) string {
		return fmt.Sprintf(`{"metadata": {"name": "n1.%s.mesh"}, "spec": {"peer": %[1]q, "node": "n1", "addresses": ["192.0.2.1"]}}`, peer)
	}
	for _, c := range []struct {
		name   string
		copies []string
		keeps  bool
	}{
		{"a peer with an earlier name had it first", []string{copyText("north")}, false},
		{"a peer with a later name had it first", []string{copyText("zone")}, false},
		{"both have it, and the other name is earlier", []string{copyText("west"), copyText("north")}, false},
		{"both have it, and the other name is later", []string{copyText("west"), copyText("zone")}, true},
	} {
		p := newWest()
		list(&p.nodeCopies, c.copies...)
		p.planNodes()
		assert.Equal(t, c.keeps, len(p.prefixes) == 1, c.name)
		assert.Equal(t, c.keeps, len(p.refused[allNodes]) == 0, c.name)
	}
}

// A node pool that grows into a new subnet has such backends. No route leads to them.
func TestTheBackendsOnARefusedNodeAreRefused(t *testing.T) {
	p := newWest()
	check := func(a string) error { return p.view(time.Now()).CheckAddress(netip.MustParseAddr(a)) }
	list(&p.theirs.nodes,
		nodeText("n1", "192.0.2.1", "10.2.1.0/24"),
		nodeText("new", "198.51.100.1", "10.2.2.0/24"),
		nodeText("former", "198.51.100.2", "10.2.1.0/24"))
	p.planNodes()
	assert.ErrorContains(t, check("10.2.2.5"), "is on the node new, which is refused: its address 198.51.100.1 is outside nodeCIDRs")
	assert.NoError(t, check("10.2.1.5"), "an accepted node has the prefix too")

	p.object.Spec.NodeCIDRs = append(p.object.Spec.NodeCIDRs, "198.51.100.1/32")
	p.planNodes()
	assert.NoError(t, check("10.2.2.5"))
}

// kubeadm gives Nodes prefixes from one default range in all clusters, also if Weir uses a pool.
func TestThePrefixesOfAPoolReplaceThoseOfNodes(t *testing.T) {
	p := newWest()
	list(&p.theirs.nodes, nodeText("n1", "192.0.2.1", "10.244.1.0/24"), nodeText("new", "192.0.2.2", "10.244.2.0/24"))
	list(&p.theirs.agents, `{"metadata": {"name": "n1"}, "spec": {"pool": "default"}, "status": {"podCIDRs": ["10.2.7.0/24"]}}`)
	p.planNodes()
	assert.Empty(t, p.refused[allNodes])
	assert.Equal(t, map[string][]netip.Prefix{"n1": {netip.MustParsePrefix("10.2.7.0/24")}, "new": nil}, p.prefixes)
}

// FuzzCopiesStayInsideThePeer gives the importer any node, label set and slice.
func FuzzCopiesStayInsideThePeer(f *testing.F) {
	const agent = `{"metadata": {"name": "n1"}, "spec": {"pool": "p"}, "status": {"podCIDRs": ["10.2.1.0/24"]}}`
	good := nodeText("n1", "192.0.2.1", "10.2.1.0/24")
	f.Add(good, agent, sliceText("10.2.1.5", "SET"), "k8s:app=web")
	f.Add(good, "", sliceText("::ffff:10.2.1.5", "SET"), "unspec:"+labels.KeyCluster+"=east")
	f.Add(good, "", sliceText("10.2.1.5", "SET"), "a:"+labels.KeyCluster+"=east k8s:app=web")
	f.Add(good, "", sliceText("10.2.1.5", "SET"), "$host")
	f.Add(nodeText("n1", "::ffff:192.0.2.100", "10.2.1.0/24"), "", sliceText("10.2.1.5", "SET"), "k8s:a")
	f.Add(nodeText("n1", "192.0.2.1", "10.2.1.1/14"), "", sliceText("10.1.1.5", "SET"), "k8s:a")

	inside := func(t *testing.T, text, outer, local string) {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			prefix = single(netip.MustParseAddr(text))
		}
		o := netip.MustParsePrefix(outer)
		require.True(t, o.Contains(prefix.Addr()) && prefix.Bits() >= o.Bits(), text)
		require.False(t, netip.MustParsePrefix(local).Overlaps(prefix), text)
	}

	f.Fuzz(func(t *testing.T, node, agent, slice, set string) {
		p := newWest()
		name, text := setText(strings.Fields(set)...)
		list(&p.theirs.nodes, node)
		list(&p.theirs.agents, agent)
		list(&p.theirs.sets, text)
		list(&p.theirs.slices, strings.ReplaceAll(slice, "SET", name))
		p.planNodes()

		nodes, _ := p.wantedNodes()
		for _, n := range nodes {
			for _, a := range n.Spec.Addresses {
				inside(t, a, "192.0.2.0/24", "192.0.2.100/32")
			}
			for _, prefix := range n.Spec.PodCIDRs {
				inside(t, prefix, "10.0.0.0/14", "10.1.1.0/24")
			}
		}

		for _, s := range p.theirs.sets.values() {
			parsed, err := labels.ParseKey(s.key)
			require.NoError(t, err)
			require.False(t, slices.ContainsFunc(parsed, func(l labels.Label) bool { return l.Source == labels.SourceReserved }))
			cluster, _ := parsed.Get(labels.SourceAny, labels.KeyCluster)
			require.Equal(t, "west", cluster)
			p.numbers.rows[identityPrefix+s.name] = row[number]{value: number{id: 300}}
		}

		for key := range p.theirs.slices.rows {
			if want, _ := newRound(p).wantedSlice(key, nil); want != nil {
				require.True(t, strings.HasSuffix(want.Spec.Node, "@west"))
				for _, e := range want.Spec.Endpoints {
					for _, a := range e.Addresses {
						inside(t, a, "10.0.0.0/14", "10.1.1.0/24")
					}
				}
			}
		}
	})
}
