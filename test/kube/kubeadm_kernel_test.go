//go:build kube && machines

package kube

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/machines"
)

const (
	kubeadmData   = "test/kube/testdata/kubeadm"
	guestPatience = 15 * time.Minute
)

// kubeadmCluster has the control plane and node1 on this machine. node2 is a Debian guest with systemd and cgroup v2.
type kubeadmCluster struct {
	*cluster
	guest *machines.Guest
}

var kubeadmSteps = []struct {
	name string
	run  func(*kubeadmCluster)
}{
	{"prepare the control plane", (*kubeadmCluster).allowJoins},
	{"boot", (*kubeadmCluster).startGuest},
	{"kubeadm join", (*kubeadmCluster).join},
	{"install Weir", (*kubeadmCluster).installChart},
	{"start CoreDNS and pods", (*kubeadmCluster).startPods},
	{"check", (*kubeadmCluster).checkNetwork},
	{"bond members fail", (*kubeadmCluster).failBondMembers},
	{"reboot", func(k *kubeadmCluster) { k.restartBy(k.guest.Reboot) }},
	{"power cut", (*kubeadmCluster).storePolicyAndCutPower},
}

func TestKubeadmNodeSurvivesLinkFailuresARebootAndAPowerCut(t *testing.T) {
	k := startKubeadmCluster(t)
	for _, s := range kubeadmSteps {
		t.Log(time.Now().UTC().Format(time.TimeOnly), s.name)
		s.run(k)
	}
}

func startKubeadmCluster(t *testing.T) *kubeadmCluster {
	image := filepath.Join(t.TempDir(), "day.tar")
	box.Must(t, exec.CommandContext(t.Context(), tree+"/install/image.sh", "localhost/day:1", image, apiserver.Program("coredns")))
	more := extras{reboots: true, stays: true, images: fmt.Sprintf("build/weir-image.tar %q", image)}
	return &kubeadmCluster{cluster: startCluster(t, "ipv4,ipv6", false, more)}
}

// allowJoins adds the objects and controllers by which a cluster of kubeadm admits nodes.
func (k *kubeadmCluster) allowJoins() {
	controllers := k.command(k.t.Context(), `cd "$NODE"; exec kube-controller-manager --kubeconfig=admin.kubeconfig --leader-elect=false --secure-port=0 \
		--controllers=bootstrapsigner,csrapproving,csrsigning --cluster-signing-cert-file=ca.crt --cluster-signing-key-file=key.pem`)
	apiserver.Run(k.t, controllers, filepath.Join(k.reports, "signers.log"))
	k.must(`sed "s/VERSION/$(kubeadm version -o short)/" ` + kubeadmData + `/init.yaml >"$NODE/init.yaml"
		for phase in "upload-config all" bootstrap-token; do kubeadm init phase $phase --kubeconfig "$KUBECONFIG" --config "$NODE/init.yaml"; done
		kubectl create clusterrolebinding kubelet-client --clusterrole=system:kubelet-api-admin --user=kube-apiserver`)
}

func (k *kubeadmCluster) startGuest() {
	k.guest = machines.StartGuest(k.t, machines.GuestConfig{
		Netns: k.outside, Kernel: "6.12", Systemd: true, Packages: []string{"runc", "iptables"}, MemoryMiB: 4096,
		Cards:   []machines.Card{{Tap: "tap0"}, {Tap: "tap1"}},
		Prepare: func(root string) { k.must(fmt.Sprintf("%s/prepare.sh %q", kubeadmData, root)) },
	})
	k.t.Cleanup(func() {
		if k.t.Failed() {
			out, _ := k.guest.Try(time.Minute, "journalctl -n 60; tail -n 60 /var/log/containers/weir*")
			k.t.Log(out)
		}
	})
	k.must("for tap in tap0 tap1; do nsenter --net=$OUTSIDE ip link set $tap master wire; done")
	k.guest.Run(k.t, "systemctl start containerd network-online.target; test -e /sys/fs/cgroup/cgroup.controllers")
}

func (k *kubeadmCluster) join() {
	k.guest.Run(k.t, k.must(`kubeadm token create --kubeconfig "$KUBECONFIG" --print-join-command 2>"$REPORTS/token.log"`))
}

// installChart leaves only the guest for the operator and the relay.
func (k *kubeadmCluster) installChart() {
	k.must(`kubectl cordon node1
		helm install weir install/chart -n kube-system --set kubeProxy=false,apiServer.host=$API_SERVER,relay.enabled=true`)
	k.await("kubectl -n kube-system rollout status deployment,daemonset --timeout=4m")
}

func (k *kubeadmCluster) startPods() {
	k.must(fmt.Sprintf("helm template test/kube/testdata/day -f %s/values.yaml | kubectl apply -f - -f %[1]s/pods.yaml", kubeadmData))
	k.await("kubectl -n kube-system rollout status deployment/coredns --timeout=2m; kubectl wait --for=condition=Ready pods --all --timeout=2m")
}

// await is like eventually, but allows for the speed of emulation.
func (k *kubeadmCluster) await(script string) {
	k.t.Helper()
	require.NoError(k.t, poll(box.Scaled(guestPatience), func() error {
		out, err := k.try(script)
		if err != nil {
			time.Sleep(5 * time.Second) // each attempt slows the guest down
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	}))
}

// awaitRequests needs CoreDNS, the proxies of both nodes and the tunnel.
func (k *kubeadmCluster) awaitRequests() {
	k.await(`for pod in partner1 partner2; do kubectl exec $pod -- sh -ec '
		timeout 30 wget -O- http://gateway:8000/
		timeout 30 wget -O- http://gateway:8000/secret 2>&1 | grep "403 Forbidden"'; done`)
}

// checkConnectivity has one attempt, but waits long for its pods.
func (k *kubeadmCluster) checkConnectivity() {
	wait := box.Scaled(guestPatience)
	ctx, cancel := context.WithTimeout(k.t.Context(), 2*wait)
	defer cancel()
	out := box.Must(k.t, k.command(ctx, fmt.Sprint("bin/weir check connectivity --wait=", wait)))
	require.Equal(k.t, "20 of 20 connections had the right result\n", out)
}

func (k *kubeadmCluster) checkNetwork() {
	k.awaitRequests()
	k.checkConnectivity()
	// A service of systemd reaches a cluster IP only by the hooks on the root cgroup.
	k.guest.Run(k.t, "busybox nslookup -type=a gateway.default.svc.cluster.local 10.96.0.10")
	k.await(`kubectl -n kube-system exec deployment/weir-relay -- weir observe --server 127.0.0.1:4245 --last 100 -o jsonpb >"$REPORTS/flows"
		grep -q 'node1"' "$REPORTS/flows"; grep -q 'node2"' "$REPORTS/flows"`)
	k.await("! kubectl get pods -A | grep ^weir-check")
	k.await("bin/weir status --all-nodes")
}

// failBondMembers pulls each cable in turn, so the active one is among them. systemd-networkd has its defaults,
// by which it removes the rules and some routes of other programs when it configures a link.
func (k *kubeadmCluster) failBondMembers() {
	const state = "for family in -4 -6; do ip $family rule; ip $family route show table all proto 87; done | sort"
	require.Equal(k.t, 2, strings.Count(k.guest.Run(k.t, state+" | tee /run/before"), "lookup 87"))
	k.guest.Run(k.t, "ip monitor rule >/run/rule-events &")
	for member := range 2 {
		k.guest.SetCarrier(k.t, member, false)
		k.awaitRequests()
		k.guest.SetCarrier(k.t, member, true)
	}
	k.guest.Run(k.t, "networkctl reconfigure eth0; until grep 'Deleted.*lookup 87' /run/rule-events; do sleep 1; done")
	k.guest.Run(k.t, "until "+state+" | diff /run/before -; do sleep 1; done")
	k.awaitRequests()
}

// restartBy does not drain the node. The API server shows its former containers as ready until the kubelet is back.
func (k *kubeadmCluster) restartBy(restart func(*testing.T)) {
	const containers = `kubectl get pods -A --field-selector spec.nodeName=node2 \
		-o jsonpath='{range .items[*].status.containerStatuses[*]}{.name} {.containerID} ready={.ready}{"\n"}{end}'`
	k.must(containers + ` >"$REPORTS/former"`)
	restart(k.t)
	k.await(containers + ` >"$REPORTS/containers"; ! grep -F -e ready=false -f "$REPORTS/former" "$REPORTS/containers"`)
	k.checkNetwork()
}

func (k *kubeadmCluster) storePolicyAndCutPower() {
	const request = "kubectl exec partner1 -- timeout 20 wget -O- http://stored:9000/"
	k.must("! " + request)
	k.restartBy(func(t *testing.T) {
		k.must(`agent=$(kubectl -n kube-system get pods -l app.kubernetes.io/name=weir --field-selector spec.nodeName=node2 -o name)
			kubectl -n kube-system exec -i $agent -- weir policy apply - <` + kubeadmData + "/stored.yaml")
		k.guest.CutPower(t)
	})
	k.must(request)
}
