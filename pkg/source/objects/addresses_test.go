package objects

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

// onlyNode is a cluster in which the node n1 has an IPv4 prefix, and nobody claims an address.
type onlyNode struct{}

func (onlyNode) NodeAt(netip.Addr) string    { return "" }
func (onlyNode) PodAt(netip.Addr) string     { return "" }
func (onlyNode) ServiceAt(netip.Addr) string { return "" }
func (onlyNode) PrefixAt(netip.Addr) string  { return "" }
func (onlyNode) HasPrefixes() bool           { return true }

func (onlyNode) Node(name string) *workload.Node {
	if name != "n1" {
		return nil
	}
	return &workload.Node{Name: name, PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}
}

func TestAPodFromAnEntryHasOnlyAddressesThatItsNodeMayPublish(t *testing.T) {
	for name, c := range map[string]struct {
		node, address string
		options       Options
		keeps         bool
	}{
		"in the prefix":             {"n1", "10.0.1.5", Options{RequirePrefixes: true}, true},
		"outside":                   {"n1", "192.0.2.5", Options{}, false},
		"outside, in chained mode":  {"n1", "192.0.2.5", Options{IgnorePrefixes: true}, true},
		"a family without a prefix": {"n1", "fd00::5", Options{}, true},
		"an unknown node":           {"n2", "192.0.2.5", Options{}, true},
		"a node without its grant":  {"n2", "192.0.2.5", Options{RequirePrefixes: true}, false},
	} {
		pod := &workload.Pod{Namespace: "t", Name: "a", Node: c.node, FromEntry: true, IPs: []netip.Addr{netip.MustParseAddr(c.address)}}
		checked, problems := CheckPod(pod, Place{}, onlyNode{}, c.options)
		require.Equal(t, c.keeps, len(checked.IPs) == 1, name)
		require.Empty(t, problems, name)
	}
}
