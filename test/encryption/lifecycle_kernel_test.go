package encryption

import (
	"archive/zip"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The cluster begins without encryption, which is the control run, and ends so.
func TestFromSwitchingOnToSwitchingOff(t *testing.T) {
	rotations := 2 // uses both devices
	underlays := []string{"ipv4"}
	if testmode.Long() {
		rotations = 10
		underlays = append(underlays, "ipv6")
	}

	for outer, underlay := range underlays {
		t.Run(underlay, func(t *testing.T) {
			env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
			s := startSite(t, box.Options{BPFRoot: env.BPFRoot, Etcd: apiserver.Program("etcd")}, outer)
			step := steps(t)
			step("without encryption the capture finds each way", s.controlRun)
			step("switching on loses nothing", s.lossless(s.switchOn))
			step("T2 T3 no way is in plaintext", s.secretly(s.allWaysWork))
			step("T6 no size makes fragments", s.noSizeMakesFragments)
			step("T7 plaintext is refused", s.plaintextIsRefused)
			step("T8 no missing object lets plaintext out", s.secretly(s.deleteEachObject))
			step("no value of outside-traffic lets plaintext out", s.secretly(s.outsideTrafficKeepsToTheStack))
			step("rotations lose nothing", s.secretly(s.lossless(s.rotations(rotations))))
			step("commands say what is encrypted", s.commandsShowPaths)
			step("private keys stay in their file", s.privateKeysStayHidden)
			step("kills lose nothing", s.secretly(s.lossless(s.killAgents)))
			step("T4 an outage of the store loses nothing", s.secretly(s.lossless(s.storeOutage(s.StopEtcd, s.StartEtcd))))
			step("a node reboots", s.secretly(s.reboot))
			step("T1 a node joins", s.secretly(s.join))
			step("switching off loses nothing", s.lossless(s.switchOff))
		})
	}
}

func (s *site) controlRun(t *testing.T) {
	seen := s.tap(t)
	s.allWaysWork(t)
	w := seen()
	for _, way := range s.ways() {
		assert.True(t, w.plain[way.name], way.name)
	}
	assert.True(t, w.plain["a packet of the tunnel"])
	assert.Zero(t, w.encrypted)
	out, code := s.n1.Weir(t, "encryption", "status")
	assert.Equal(t, 1, code, out)
}

func (s *site) switchOn(t *testing.T) {
	s.n1.Restart(t, "--encryption=migrate")
	s.n1.AwaitWarning(t, "packets to 2 of 2 other nodes are not encrypted: n2 (it has published no key)")
	s.n2.Restart(t, "--encryption=migrate")
	s.n1.AwaitWarning(t, "packets to 1 of 2 other nodes are not encrypted: n3")
	assert.Contains(t, mustWhy(t, s.n1, "t/a", "t/c:7000"), "path: not encrypted")
	s.n3.Restart(t, "--encryption=migrate")
	for _, n := range s.Boxes {
		mustWeir(t, n, "encryption", "status", "--wait=1m")
	}
	for _, n := range s.Boxes {
		n.Restart(t, "--encryption=wireguard")
	}
	awaitEncrypted(t, s.Boxes...)
}

// mustWhy ignores the exit code.
func mustWhy(t *testing.T, n *box.Box, args ...string) string {
	out, _ := n.Weir(t, append([]string{"why"}, args...)...)
	require.Contains(t, out, "egress of")
	return out
}

func (s *site) outsideTrafficKeepsToTheStack(t *testing.T) {
	for _, value := range []string{"shortcut", "bypass"} {
		s.n1.Restart(t, "--outside-traffic="+value)
		s.n1.AwaitWarning(t, "outside-traffic is "+value+", but all packets pass the node's stack, because encryption is on")
		s.allWaysWork(t)
	}
	s.n1.Restart(t, "--outside-traffic=stack")
}

func (s *site) switchOff(t *testing.T) {
	for _, n := range s.Boxes {
		n.Restart(t, "--encryption=migrate")
	}
	for _, n := range s.Boxes {
		n.Restart(t, "--encryption=off", "--encryption-grace=3s")
		if n == s.n1 {
			s.n2.AwaitWarning(t, "n1 (its encryption is off)")
		}
	}
	for _, n := range s.Boxes {
		box.Await(t, func() error {
			if _, err := os.Stat(filepath.Join(n.Dir(), "data/encryption")); err == nil {
				return fmt.Errorf("%s keeps its keys: %+v", n.Record.NodeName, encryptionOf(t, n))
			}
			return nil
		})
		assert.NotRegexp(t, `lookup 88|table 88|plaintext|10\.77\.0\.0/16|weir_wg.* 198\.19`, box.Sh(t, n.Node(), "ip rule; ip -6 rule; ip route show table all; nft list ruleset; ip -brief address"))
		assert.Empty(t, n.Warnings(t))
	}
	s.controlRun(t)
}

// rotations begins each at another node, as soon as that one allows it.
func (s *site) rotations(count int) func(*testing.T) {
	return func(t *testing.T) {
		first, keys := awaitEncrypted(t, s.Boxes...), map[string]bool{}
		for i := range count {
			n := s.Boxes[i%len(s.Boxes)]
			box.Await(t, func() error {
				if e := encryptionOf(t, n); e.Generation < first+i {
					return fmt.Errorf("%+v", e)
				}
				_, err := n.Agent.RotateKeys(t.Context())
				return err
			})
			box.Await(t, func() error {
				if e := encryptionOf(t, n); e.Rotating || e.Generation < first+i+1 {
					return fmt.Errorf("%+v", e)
				}
				return nil
			})
			keys[encryptionOf(t, n).PublicKey] = true
		}
		assert.Equal(t, first+count, awaitEncrypted(t, s.Boxes...))
		assert.Len(t, keys, count)
		assert.Len(t, strings.Fields(box.Sh(t, s.n1.Node(), "wg show %s peers", device(t, s.n1))), 2)
	}
}

func (s *site) killAgents(t *testing.T) {
	rounds, stop := s.chatter(t)
	defer stop()
	for _, n := range s.Boxes {
		require.NoError(t, n.KillAgent())
	}
	rounds(4)
	for _, n := range s.Boxes {
		require.NoError(t, n.StartReady(box.WaitReady))
	}
	before := awaitEncrypted(t, s.Boxes...)
	mustWeir(t, s.n1, "encryption", "rotate")
	for _, n := range s.Boxes { // in the middle of it
		n.Restart(t)
	}
	assert.Equal(t, before+1, awaitEncrypted(t, s.Boxes...))
}

// storeOutage restarts an agent while the store is away, which then comes back empty.
func (s *site) storeOutage(stopStore func(wipe bool) error, startStore func() error) func(*testing.T) {
	return func(t *testing.T) {
		rounds, stop := s.chatter(t)
		defer stop()
		require.NoError(t, stopStore(true))
		s.n2.AwaitWarning(t, "the keys of other nodes cannot be read")
		out, code := s.n2.Weir(t, "encryption", "rotate")
		assert.NotZero(t, code, out)
		require.NoError(t, s.n1.KillAgent())
		require.NoError(t, s.n1.StartAgent())
		if s.Record.Kube == nil { // else the start waits for the server
			require.NoError(t, box.WaitReady(s.n1.Socket()))
			s.n1.AwaitWarning(t, "the known keys stay in force")
		}
		rounds(10)
		require.NoError(t, startStore())
		require.NoError(t, box.WaitReady(s.n1.Socket()))
		before := awaitEncrypted(t, s.Boxes...)
		mustWeir(t, s.n2, "encryption", "rotate", "--wait=1m") // all have published their keys again
		assert.Equal(t, before+1, awaitEncrypted(t, s.Boxes...))
	}
}

// firstPackets lets c send as soon as it has a network.
func (s *site) firstPackets(t *testing.T) {
	for _, w := range s.ways() {
		if w.from == s.a.Netns && strings.HasPrefix(w.name, "direct-udp") {
			w.from = s.c.Netns
			box.Await(t, func() error { return w.try(t.Context()) })
		}
	}
}

// hurry sends to n3 so often that datagrams arrive between the steps of its agent's start.
func (s *site) hurry(t *testing.T) (stop func()) {
	w := way{"hurried", s.a.Netns, "udp", netip.AddrPortFrom(s.c.Addresses[0], echoPort)}
	c, err := w.dial(t.Context())
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for err := error(nil); !errors.Is(err, net.ErrClosed); time.Sleep(time.Millisecond) {
			_, err = c.Write(w.message())
		}
	}()
	return func() { _ = c.Close(); <-done }
}

func (s *site) reboot(t *testing.T) {
	rounds, stop := s.chatter(t)
	defer stop()
	defer s.hurry(t)()
	key := encryptionOf(t, s.n3).PublicKey
	powerOff(t, s.n3, s.c, false)
	rounds(4)
	powerOn(t, s.n3, s.c)
	s.firstPackets(t)
	s.allWaysWork(t)
	assert.Equal(t, key, encryptionOf(t, s.n3).PublicKey)
}

// join sends to a pod of n3 while no other node knows n3, and then while n3 has no agent.
func (s *site) join(t *testing.T) {
	rounds, stop := s.chatter(t)
	defer stop()
	former := encryptionOf(t, s.n3)
	powerOff(t, s.n3, s.c, true)
	s.setNodes(t, s.specs[:2]...)
	awaitEncrypted(t, s.n1, s.n2)
	require.NotContains(t, box.Sh(t, s.n1.Node(), "ip route"), "10.77.3.0")
	rounds(4)
	s.setNodes(t, s.specs...)
	s.n1.AwaitWarning(t, "cannot be encrypted: n3")
	rounds(4)
	powerOn(t, s.n3, s.c)
	s.firstPackets(t)
	s.allWaysWork(t)
	assert.Equal(t, former.Generation, awaitEncrypted(t, s.Boxes...))
	assert.NotEqual(t, former.PublicKey, encryptionOf(t, s.n3).PublicKey)
}

func (s *site) commandsShowPaths(t *testing.T) {
	node := s.specs[1].Uplink[s.outer].String()
	assert.Regexp(t, `(?m)^n2 +encrypted +\d+ +\[?`+node, mustWeir(t, s.n1, "encryption", "status"))
	assert.Regexp(t, `n2 .* tunnel +`+node+` +encrypted +\d+ s`, mustWeir(t, s.n1, "node", "list"))
	for to, want := range map[string]string{"t/b:7000": "encrypted by", "svc:t/b:7000": "encrypted by", "node:n2:7000": "encrypted by", "203.0.113.10:7000": "not encrypted"} {
		assert.Contains(t, mustWhy(t, s.n1, "t/a", to), "path: "+want, to)
	}
	assert.NotContains(t, mustWhy(t, s.n1, "t/a", "node:n1:7000"), "path:")
	assert.Contains(t, mustWhy(t, s.n1, "node:n1", "node:n2:7000"), "path: not encrypted")

	s.allWaysWork(t)
	// One sweep can end hundreds of earlier connections, so each type is asked for by name.
	for _, kind := range []gen.EventType{gen.EventVerdict, gen.EventL7} {
		s.n1.Eventually("an encrypted flow of type "+string(kind), func() bool {
			var e gen.Event
			last := mustWeir(t, s.n1, "observe", "--last=1", "--type="+string(kind), "--not", "--type=lost", "--from=t/a", "--to=t/b", "--output=json")
			for line := range strings.Lines(last) {
				require.NoError(t, json.Unmarshal([]byte(line), &e))
			}
			return e.Type == kind && e.Encryption == "encrypted"
		})
	}
	assert.Contains(t, mustWeir(t, s.n1, "observe", "--last=20", "--to=t/b", "--filter=encrypted=true"), "(encrypted)")
}

func (s *site) privateKeysStayHidden(t *testing.T) {
	private := strings.TrimSpace(box.Sh(t, s.n1.Node(), "wg show %s private-key", device(t, s.n1)))
	raw, err := base64.StdEncoding.DecodeString(private)
	require.NoError(t, err)
	file := filepath.Join(s.n1.Dir(), "data/encryption/private-keys.json")
	info, err := os.Stat(file)
	require.NoError(t, err)
	assert.Equal(t, fs.FileMode(0o600), info.Mode())
	// grep reads the data of etcd and all logs too.
	assert.Equal(t, file+"\n", box.Sh(t, s.Node(), "grep -rlF -D skip --exclude-dir=netns --exclude=*.netns -e %q -e %s %s", private, hex.EncodeToString(raw), s.Dir()))

	dump := filepath.Join(t.TempDir(), "dump.zip")
	box.Sh(t, s.n1.Node(), "%s --socket %s sysdump --file %s", box.Binary(t, "weir"), s.n1.Socket(), dump)
	archive, err := zip.OpenReader(dump)
	require.NoError(t, err)
	defer func() { _ = archive.Close() }()
	var all string
	for _, part := range archive.File {
		text, err := fs.ReadFile(archive, part.Name)
		require.NoError(t, err)
		all += string(text)
	}
	assert.True(t, strings.Contains(all, encryptionOf(t, s.n1).PublicKey), "the archive has the answer of the API")
	assert.False(t, strings.Contains(all, private) || strings.Contains(all, hex.EncodeToString(raw)))
}
