package encryption

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestFaultsOfKeys(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	s := startSite(t, box.Options{BPFRoot: env.BPFRoot}, 0, "--encryption=wireguard", "--encryption-grace=3s", "--kube-proxy-replacement=pods", "--host-policy=off")
	awaitEncrypted(t, s.Boxes...)
	step := steps(t)
	step("T7 plaintext is refused beside kube-proxy", func(t *testing.T) {
		box.Sh(t, s.n1.Node(), "sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0")
		assert.Equal(t, []string{"outside", "outside"}, s.plaintextThatArrives(t))
	})
	step("a wrong key closes its path and is named", s.secretly(s.wrongRecords))
	step("T5 a node that has lost its key gets a new one", s.secretly(s.lostKeys))
	step("a node that was away during rotations comes back", s.secretly(s.awayDuringRotations))
	step("a closed port holds a rotation up, and cuts nobody off", s.secretly(s.lossless(s.blockedPort)))
	if testmode.Long() {
		step("a path that dies after its handshake is named", s.secretly(s.deadPath))
	}
	step("a node without its Node object is not called encrypted", func(t *testing.T) {
		s.setNodes(t, s.specs[:2]...)
		box.Await(t, func() error {
			if out, code := s.n3.Weir(t, "encryption", "status"); code != 1 || !regexp.MustCompile(`n1 +closed .* no such object`).MatchString(out) {
				return fmt.Errorf("it ends with %d:\n%s", code, out)
			}
			return nil
		})
	})
}

func TestKeysTravelByTheAPIServer(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	s := startSite(t, box.Options{BPFRoot: env.BPFRoot, Kube: true}, 0, "--encryption=wireguard", "--host-policy=off")
	step := steps(t)
	step("a rotation loses nothing", func(t *testing.T) {
		s.secretly(s.allWaysWork)(t)
		s.secretly(s.lossless(s.rotations(1)))(t)
		assert.Equal(t, "the API server", encryptionOf(t, s.n1).Store)
	})
	if testmode.Long() {
		step("T4 an outage loses nothing", s.secretly(s.lossless(s.storeOutage(s.StopAPI, s.StartAPI))))
	}
	step("after a boot the pods' prefixes are closed before the server answers", func(t *testing.T) {
		require.NoError(t, s.StopAPI(false))
		powerOff(t, s.n3, s.c, false)
		require.NoError(t, s.n3.StartAgent())
		box.Await(t, func() error {
			if routes := box.Sh(t, s.n3.Node(), "ip route; ip -6 route"); !strings.Contains(routes, "unreachable 10.77.0.0/16") || !strings.Contains(routes, "unreachable fd00:77::/32") {
				return fmt.Errorf("n3 has:\n%s", routes)
			}
			return nil
		})
		require.NoError(t, s.n3.KillAgent())
		s.n3.Record.Pods = nil // no agent could remove them
	})
}

// reaches checks the ways from a to b, which must work, and those to c.
func (s *site) reaches(t *testing.T, third bool) {
	t.Helper()
	for _, w := range s.ways() {
		if strings.HasPrefix(w.name, "direct-udp") || strings.HasPrefix(w.name, "third-udp") && third {
			box.Await(t, func() error { return w.try(t.Context()) })
		} else if w.name == "third-udp4" {
			assert.Error(t, w.try(t.Context()))
		}
	}
}

func (s *site) wrongRecords(t *testing.T) {
	read := func(node string) string {
		text, err := os.ReadFile(filepath.Join(s.Dir(), "keys", node+".json"))
		require.NoError(t, err)
		return string(text)
	}
	file, good := filepath.Join(s.Dir(), "keys/n3.json"), read("n3")
	require.NoError(t, s.n3.KillAgent()) // it would correct the file
	for _, c := range []struct{ text, problem string }{
		{good[:len(good)/2], "its published key is damaged"},
		{read("n2"), "it has published the same key as node n2"},
		{"", "it has published no key"},
	} {
		require.NoError(t, os.WriteFile(file, []byte(c.text), 0o644))
		if c.text == "" {
			require.NoError(t, os.Remove(file))
		}
		s.n1.AwaitWarning(t, "cannot be encrypted: n3 ("+c.problem)
		assert.Contains(t, mustWhy(t, s.n1, "t/a", "t/c:7000"), "path: no packet passes")
		s.reaches(t, false)
	}
	require.NoError(t, s.n3.StartReady(box.WaitReady))
	awaitEncrypted(t, s.Boxes...)
	s.reaches(t, true)
}

func (s *site) lostKeys(t *testing.T) {
	cloned, err := os.ReadFile(filepath.Join(s.n2.Dir(), "data/encryption/private-keys.json"))
	require.NoError(t, err)
	for _, text := range [][]byte{[]byte("{"), cloned} {
		former := encryptionOf(t, s.n3).PublicKey
		require.NoError(t, os.WriteFile(filepath.Join(s.n3.Dir(), "data/encryption/private-keys.json"), text, 0o600))
		s.n3.Restart(t)
		awaitEncrypted(t, s.Boxes...)
		s.reaches(t, true)
		key := encryptionOf(t, s.n3).PublicKey
		assert.NotContains(t, []string{former, encryptionOf(t, s.n2).PublicKey}, key)
		peers := box.Sh(t, s.n1.Node(), "wg show %s allowed-ips", device(t, s.n1))
		assert.Contains(t, peers, key+"\t198.19.0.3/32 fd00:198:19::3/128")
		assert.NotContains(t, peers, former)
	}
	s.n3.AwaitWarning(t, "private-keys.json")
}

// awayDuringRotations misses one, and then two, after which the new key needs the device of the former.
func (s *site) awayDuringRotations(t *testing.T) {
	for missed := 1; missed <= 2; missed++ {
		require.NoError(t, s.n3.KillAgent())
		for range missed {
			box.Await(t, func() error { _, err := s.n1.Agent.RotateKeys(t.Context()); return err })
		}
		s.n1.AwaitWarning(t, "which this node has retired")
		s.reaches(t, false)
		require.NoError(t, s.n3.StartReady(box.WaitReady))
		awaitEncrypted(t, s.Boxes...)
		s.reaches(t, true)
	}
}

func blockPort(t *testing.T, n *box.Box, port int) {
	box.Sh(t, n.Node(), "nft 'table inet firewall { chain in { type filter hook input priority 0; udp dport %d drop; }; chain out { type filter hook output priority 0; udp dport %[1]d drop; }; }'", port)
}

func (s *site) blockedPort(t *testing.T) {
	before := awaitEncrypted(t, s.Boxes...)
	blockPort(t, s.n3, firstWireGuardPort+before%2)
	mustWeir(t, s.n1, "encryption", "rotate")
	s.n1.AwaitWarning(t, "is stuck, because there is no handshake by the new key with n3") // the grace is over
	out, code := s.n1.Weir(t, "encryption", "rotate")
	assert.NotZero(t, code)
	assert.Contains(t, out, "has not ended")
	out, code = s.n1.Weir(t, "encryption", "status")
	assert.Equal(t, 1, code)
	assert.Contains(t, out, "allow the UDP port")
	s.reaches(t, true)
	box.Sh(t, s.n3.Node(), "nft delete table inet firewall")
	assert.Equal(t, before+1, awaitEncrypted(t, s.Boxes...))
}

func (s *site) deadPath(t *testing.T) {
	blockPort(t, s.n3, firstWireGuardPort+(awaitEncrypted(t, s.Boxes...)-1)%2)
	for range 4 {
		s.reaches(t, false)
	}
	s.n1.AwaitWarning(t, "cannot be encrypted: n3 (there is no answer from 198.19.0.3:")
	box.Sh(t, s.n3.Node(), "nft delete table inet firewall")
	awaitEncrypted(t, s.Boxes...)
}
