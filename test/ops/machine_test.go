package ops

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const patience = 3 * time.Minute

type machine struct {
	t     *testing.T
	dir   string   // the working directory of commands; the test sees it too
	enter []string // runs a command in the machine
}

func boot(t *testing.T) *machine {
	m := &machine{t: t, dir: t.TempDir()}
	top, err := attach.FindCgroup("/sys/fs/cgroup")
	require.NoError(t, err)
	group, err := os.MkdirTemp(top.Path, "weir-machine-")
	require.NoError(t, err)
	t.Cleanup(func() {
		m.eventually("the machine's cgroups are removed", func() bool { return exec.Command("find", group, "-type", "d", "-delete").Run() == nil })
	})
	log, err := os.OpenFile(filepath.Join(m.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	require.NoError(t, err)
	defer log.Close()
	const join = `echo 0 >"$0/cgroup.procs"; exec "$@"`
	first := exec.Command("sh", "-ec", join, group, "unshare", "--mount", "--net", "--uts", "--ipc", "--cgroup", "bash", "testdata/boot.sh", m.dir)
	first.Stdout, first.Stderr = log, log
	first.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Setsid: true, Pdeathsig: syscall.SIGKILL}
	require.NoError(t, first.Start())
	t.Cleanup(func() {
		first.Process.Kill()
		first.Wait()
		testutils.NoRaces(t, log.Name())
		if t.Failed() {
			t.Logf("log of the machine:\n%s", m.read("log"))
		}
	})
	// No command may run before this point, because the root would still be the host's.
	m.eventually("systemd runs", func() bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", first.Process.Pid))
		require.NotContains(t, string(stat), ") Z ")
		_, err := os.Stat(group + "/init.scope")
		return err == nil
	})
	m.enter = []string{"sh", "-ec", join, group + "/init.scope", "nsenter", "--all", "--target", fmt.Sprint(first.Process.Pid),
		"env", "-i", "-C", m.dir, "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	m.until("systemctl is-active multi-user.target")
	return m
}

func (m *machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, m.enter[0], slices.Concat(m.enter[1:], []string{"bash", "-ec", script})...)
	cmd.WaitDelay = time.Minute
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// sh runs a script that must succeed, and returns its output.
func (m *machine) sh(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	require.NoError(m.t, err, "%s\n%s", script, out)
	return out
}

func (m *machine) until(script string) {
	m.t.Helper()
	m.eventually(script, func() bool { _, err := m.try(script); return err == nil })
}

func (m *machine) eventually(what string, ok func() bool) {
	m.t.Helper()
	require.True(m.t, box.Soon(patience, 100*time.Millisecond, ok), "not in time: %s", what)
}

func (m *machine) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(m.dir, name)) // it may not exist yet
	return string(text)
}

func (m *machine) write(name, text string) {
	require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o644))
}

// inTree runs a script in the source tree, outside any machine. The arguments begin with $0.
func inTree(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-ec", script}, args...)...)
	cmd.Dir = box.Tree(t, ".")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, out)
}

// state lists everything that Weir may leave on a node, except ordinary files.
func (m *machine) state() string {
	return m.sh(`ip -br address; ip route show table all; nft list ruleset; sysctl net.ipv4.ip_forward
		find /sys/fs/bpf; findmnt -rno TARGET | grep ^/run/weir || true; pgrep -r D,R,S,T -l ^weir || true`)
}

// objects let teller reach ledger, and nobody reach vault.
var objects = box.PodYAML("bank", "teller", "", "") + box.PodYAML("bank", "ledger", "", "") + box.PodYAML("bank", "vault", "classified=gold", "") + `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: lockdown, namespace: bank}
spec: {podSelector: {}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: ledger, namespace: bank}
spec: {podSelector: {matchLabels: {pod: ledger}}, ingress: [{from: [{podSelector: {matchLabels: {pod: teller}}}]}]}
`

const httpPolicy = `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: balance, namespace: bank}
spec:
  endpointSelector: {matchLabels: {pod: vault}}
  ingress: [{fromEndpoints: [{}], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{path: /balance}]}}]}]
`

// add connects a pod by the installed plugin and returns its address.
func (m *machine) add(pod string) string {
	m.t.Helper()
	m.until("test -e /etc/cni/net.d/10-weir.conflist")
	return m.sh("pod=" + pod + `; ip netns add $pod
		export CNI_COMMAND=ADD CNI_CONTAINERID=$pod CNI_NETNS=/run/netns/$pod CNI_IFNAME=eth0 CNI_PATH=/opt/cni/bin
		export CNI_ARGS="IgnoreUnknown=1;K8S_POD_NAMESPACE=bank;K8S_POD_NAME=$pod"
		said=$(/opt/cni/bin/weir-cni 2>&1 <<<'{"cniVersion": "1.0.0", "name": "weir", "type": "weir-cni"}') || { echo "$said"; exit 1; }
		ip -n $pod -4 -br address show eth0 | grep -o '10\.[0-9.]*'`)
}

// traffic adds the pods and sends allowed and denied pings. The returned function stops them,
// and checks that no allowed one was lost and no denied one arrived.
func (m *machine) traffic() (vault string, check func()) {
	m.add("teller")
	ledger, vault := m.add("ledger"), m.add("vault")
	m.until("ip netns exec teller ping -c1 -W1 " + ledger)
	counter := func(pod, name string) (n int) {
		out := m.sh("ip netns exec " + pod + " nstat -asz " + name + " | tail -1")
		_, err := fmt.Sscan(out, new(string), &n)
		require.NoError(m.t, err, out)
		return n
	}
	pids := m.sh("for to in " + ledger + " " + vault + "; do ip netns exec teller ping -n -i 0.01 $to >$to 2>&1 & echo -n $!' '; done")
	replies := func() []string { return regexp.MustCompile(`icmp_seq=\d+ ttl`).FindAllString(m.read(ledger), -1) }
	flowing := func() {
		before := len(replies())
		m.eventually("pings are answered", func() bool { return len(replies()) > before+10 })
	}
	flowing()
	return vault, func() {
		flowing()
		m.sh("kill " + pids)
		got := replies()
		for seq := range len(got) - 2 { // the last ones may have overtaken each other
			require.True(m.t, slices.Contains(got, fmt.Sprintf("icmp_seq=%d ttl", seq+1)), "ping %d was lost", seq+1)
		}
		denied := counter("teller", "IcmpOutEchos") - counter("ledger", "IcmpInEchos")
		require.Positive(m.t, denied)
		require.Zero(m.t, counter("vault", "IcmpInEchos"))
		m.t.Logf("lost 0 of %d allowed pings, delivered 0 of %d denied ones", len(got), denied)
	}
}

// awaitProxy waits until the proxy enforces httpPolicy.
func (m *machine) awaitProxy(vault string) {
	m.t.Helper()
	m.sh("ip netns exec vault busybox httpd -h /usr/lib/cni >/dev/null 2>&1")
	m.until("ip netns exec teller curl -si -m 5 " + vault + "/other | grep ' 403'")
}
