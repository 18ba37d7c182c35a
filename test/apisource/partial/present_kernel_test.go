package partial

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The two outside hosts are in the halves of wideCIDRs.
const (
	wideCIDRs   = `[203.0.113.0/24, "2001:db8::/120"]`
	narrowCIDRs = `[203.0.113.0/25, "2001:db8::/121"]`
)

var outside = []lab.Host{
	{Name: "lower", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.50"), netip.MustParseAddr("2001:db8::50")}, Ports: ports},
	{Name: "upper", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.200"), netip.MustParseAddr("2001:db8::f0")}, Ports: ports},
}

// scene is a node with a server and two clients. Its two directories have disks of their own.
type scene struct {
	node
	dataDisk, stateDisk string
	db, old, web        *lab.AttachedPod
}

func TestANodeEnforcesWhatTheAPIServerSaysNow(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	s := &scene{dataDisk: newDisk(t), stateDisk: newDisk(t)}
	s.node = start(t, box.Options{
		BPFRoot:    env.BPFRoot,
		Binaries:   box.WithFaultPoints(t),
		Hosts:      outside,
		AgentFlags: []string{"--data-dir=" + s.dataDisk + "/data", "--state-dir=" + s.stateDisk + "/state"},
	}, "cilium.io, policy.networking.k8s.io")
	for _, host := range s.Record.Hosts {
		s.Serve(host.Netns, ports...)
	}
	s.follow()
	s.await("true", s.ready)
	s.db = s.runApp("db")
	s.old = s.runApp("old")
	s.web = s.runApp("web")

	s.invalidEdit()
	s.refusedRestrictions()
	s.slowIPCache()
	s.fullDisk()
	s.fullStateDir()
}

func (s *scene) invalidEdit() {
	s.t.Log("an edit removes a client, and has a mistake in another rule")
	s.put("db", "db", "ingress: ["+from("old")+"]")
	s.awaitClient(s.old, s.web)

	s.put("db", "db", "ingress: ["+from("web")+", {fromCIDR: [192.0.2.0/24], toPort: []}]")
	s.awaitClient(s.web, s.old)
	s.awaitStatus("the policy is enforced in part; default deny: ingress; left out: spec.ingress[1]")
}

func (s *scene) refusedRestrictions() {
	s.t.Log("a refused restriction closes what another policy allows")
	s.put("db", "db", "ingress: [{fromEndpoints: [{}]}]")
	s.put("limit", "db", "ingress: [{fromRequires: [{matchLabels: {app: old}}]}]")
	s.awaitClient(s.old, s.web)

	s.put("limit", "db", `ingress: [{fromEndpoints: [{matchLabels: {app: old}}], authentication: {mode: required}, toPorts: [{ports: [{port: "81"}]}]}]`)
	s.awaitOpen(s.old, s.db, "[80 82]")
	s.awaitOpen(s.web, s.db, "[80 81 82]")
	s.do("DELETE", policies+"/limit", "")
}

func (s *scene) slowIPCache() {
	s.t.Log("a deny becomes narrower while the ipcache cannot be written")
	const formerLimit = 5 * time.Second
	deny := func(cidrs string) string {
		return "egress: [{toEntities: [all]}], egressDeny: [{toCIDR: " + cidrs + "}]"
	}
	lower, upper := outside[0].Addresses, outside[1].Addresses
	s.awaitOpenAt(s.web, lower, "[80 81 82]")
	s.put("out", "web", deny(wideCIDRs))
	s.awaitOpenAt(s.web, upper, "[]")
	s.InForce(2)

	stop := s.requireSilence(s.web, lower)
	resume := s.holdIPCache()
	s.put("out", "web", deny(narrowCIDRs))
	s.awaitStatus("the change of CiliumNetworkPolicy default/out waits until the kernel has its CIDRs")
	heldSince := time.Now()

	s.t.Log("a tightening of another policy passes it")
	s.put("db", "db", "ingress: ["+from("old")+"]")
	s.awaitClient(s.old, s.web)

	time.Sleep(formerLimit + time.Second - time.Since(heldSince))
	s.awaitOpenAt(s.web, upper, "[]")
	resume()
	s.awaitOpenAt(s.web, upper, "[80 81 82]")
	stop()
	require.NotContains(s.t, s.Warnings(s.t), "cidrs-pending")
}

func (s *scene) fullDisk() {
	s.t.Log("on a full disk, an edit applies, and a pod with new labels starts under its new policy")
	free := fill(s.t, s.dataDisk)
	s.put("db", "db", "ingress: ["+from("web")+"]")
	s.awaitClient(s.web, s.old)

	// The last page of the checkpoint has room for some more lines.
	s.put("next", "next", "ingress: ["+from("old")+"]")
	s.schedule("next", "app: next"+manyLabels())
	next := s.run("next")
	s.awaitOpen(s.old, next, "[80 81 82]")
	s.awaitOpen(s.web, next, "[]")
	require.FileExists(s.t, s.stateDisk+"/state/identities.json")
	require.NotContains(s.t, s.Warnings(s.t), "source-")

	s.t.Log("a start does not go back to the stored version, which admits the removed client")
	s.put("out", "web", "egress: [{toEntities: [all]}], egressDeny: [{toCIDR: "+wideCIDRs+"}]") // a start would apply this last
	s.awaitOpenAt(s.web, outside[1].Addresses, "[]")
	stop := s.requireSilence(s.old, s.db.Addresses)
	s.restart()
	s.await("true", s.ready)
	s.awaitClient(s.web, s.old)
	s.awaitOpen(s.old, next, "[80 81 82]")
	require.NotContains(s.t, s.Warnings(s.t), "source-")
	stop()

	s.t.Log("with room, the cache catches up")
	mark := s.stateDisk + "/state/sources.outdated"
	require.FileExists(s.t, mark)
	free()
	s.Eventually("the mark is gone", func() bool {
		_, err := os.Stat(mark)
		return os.IsNotExist(err)
	})
}

func (s *scene) fullStateDir() {
	s.t.Log("a new rule applies while the state directory is full")
	defer fill(s.t, s.stateDisk)()
	s.put("last", "db", `ingressDeny: [{toPorts: [{ports: [{port: "82"}]}]}]`)
	s.awaitOpen(s.web, s.db, "[80 81]")
}

func from(app string) string { return "{fromEndpoints: [{matchLabels: {app: " + app + "}}]}" }

// manyLabels returns more than a page of further labels.
func manyLabels() (text string) {
	for i := range 50 {
		text += fmt.Sprintf(", %s%d: %[1]s", strings.Repeat("a", 50), i)
	}
	return text
}

// put creates or replaces a policy. A merge patch replaces each list as a whole.
func (s *scene) put(name, app, rules string) {
	s.t.Helper()
	text := strings.Replace(fmt.Sprintf(policy, name, rules), "endpointSelector: {}", "endpointSelector: {matchLabels: {app: "+app+"}}", 1)
	if code, _ := s.api.Do("POST", policies, text); code >= 300 {
		s.do("PATCH", policies+"/"+name, text)
	}
}

func (s *scene) runApp(app string) *lab.AttachedPod {
	s.schedule(app, "app: "+app)
	return s.run(app)
}

func (s *scene) awaitClient(allowed, denied *lab.AttachedPod) {
	s.t.Helper()
	s.awaitOpen(allowed, s.db, "[80 81 82]")
	s.awaitOpen(denied, s.db, "[]")
}

// requireSilence probes port 80 of the addresses until stop is called, and fails if one answers.
func (s *scene) requireSilence(from *lab.AttachedPod, to []netip.Addr) (stop func()) {
	done := make(chan struct{})
	var probing sync.WaitGroup
	for _, a := range to {
		probing.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if s.connects(from, a, lab.Port{Proto: types.ProtoTCP, Port: 80}, 20*time.Millisecond) {
					s.t.Errorf("%s has reached %s, which each version of the policies denies", from.Name, a)
					return
				}
			}
		})
	}

	stop = sync.OnceFunc(func() {
		close(done)
		probing.Wait()
	})
	s.t.Cleanup(stop)
	return stop
}

// holdIPCache lets each write of the ipcache wait until resume is called.
func (s *scene) holdIPCache() (resume func()) {
	var listener net.Listener
	require.NoError(s.t, s.Node().Do(func() (err error) {
		listener, err = net.Listen("unixpacket", fault.Socket)
		return err
	}))

	resumed := make(chan struct{})
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer func() { _ = conn.Close() }() // no answer lets the point pass
				point := make([]byte, 4096)
				size, _ := conn.Read(point)
				if string(point[:size]) == "before ipcache write" {
					<-resumed
				}
			})
		}
	})

	resume = sync.OnceFunc(func() {
		close(resumed)
		_ = listener.Close()
		serving.Wait()
	})
	s.t.Cleanup(resume)
	return resume
}

func newDisk(t *testing.T) (dir string) {
	dir = t.TempDir()
	require.NoError(t, unix.Mount("weir-test", dir, "tmpfs", 0, "size=32m,mode=0700"))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// fill leaves no room on a disk until free is called.
func fill(t *testing.T, disk string) (free func()) {
	ballast := filepath.Join(disk, "ballast")
	require.ErrorIs(t, os.WriteFile(ballast, make([]byte, 32<<20), 0o600), unix.ENOSPC)
	return func() { require.NoError(t, os.Remove(ballast)) }
}
