package encryption

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestOneChangedPeerOfAThousandWritesOnePeer(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	specs := lab.NodeSpecs(1)
	c := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Encryption: true, Files: map[string]string{"a.yaml": box.PodYAML("t", "a", "", "")},
		AgentFlags: []string{"--routing=vxlan", "--encryption=wireguard", "--log-level=info,node=debug"}}, specs)
	s, n := &site{Cluster: c, n1: c.Boxes[0]}, c.Boxes[0]
	publish := func(node, seed string) string {
		sum := sha256.Sum256([]byte(seed))
		copy(sum[:], "\xff\xff\xff\xff") // a peer with a lower key would get its keepalive by a second write
		key := base64.StdEncoding.EncodeToString(sum[:])
		record := fmt.Sprintf(`{"version":1,"mode":"wireguard","keys":[{"generation":1,"publicKey":%q}],"moved":1}`, key)
		require.NoError(t, os.WriteFile(filepath.Join(c.Dir(), "keys", node+".json"), []byte(record), 0o644))
		return key
	}
	for i := range 1000 { // behind the switch, which has no route to them
		name, high, low := fmt.Sprint("far", i), byte(i/250), byte(i%250+1)
		specs = append(specs, lab.NodeSpec{Name: name, Uplink: []netip.Addr{netip.AddrFrom4([4]byte{198, 18, high, low})},
			Pools: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 80 + high, low, 0}), 24)}})
		publish(name, name)
	}
	s.setNodes(t, specs...)
	box.Await(t, func() error {
		if e := encryptionOf(t, n); len(e.Peers) != 1000 || strings.Contains(fmt.Sprint(e.Peers), "closed") {
			return fmt.Errorf("%d peers; %v", len(e.Peers), e.Problems)
		}
		return nil
	})

	// writesOf returns the counts of peers that the agent has written until the device has a text.
	name := device(t, n)
	writesOf := func(change func() (shown string)) (counts []string) {
		require.NoError(t, os.Truncate(n.LogFile(), 0))
		shown := change()
		box.Await(t, func() error {
			if !strings.Contains(box.Sh(t, n.Node(), "wg show %s allowed-ips", name), shown) || !strings.Contains(n.LogTail(1000), "Wrote WireGuard peers") {
				return fmt.Errorf("the device lacks %s", shown)
			}
			return nil
		})
		for _, found := range regexp.MustCompile(`written=(\d+) peers=1000`).FindAllStringSubmatch(n.LogTail(1000), -1) {
			counts = append(counts, found[1])
		}
		return counts
	}
	assert.Equal(t, []string{"1"}, writesOf(func() string {
		specs[500].Uplink[0] = netip.MustParseAddr("198.18.9.9")
		s.setNodes(t, specs...)
		return "198.18.9.9/32"
	}), "a new address")
	assert.Equal(t, []string{"2"}, writesOf(func() string {
		n.Restart(t) // it writes none
		return publish("far7", "another") + "\t198.18.0.8/32"
	}), "a new key is a new peer, and the former one goes")
}
