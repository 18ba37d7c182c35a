package addresses

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/checks"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var web = lab.Port{Proto: types.ProtoTCP, Port: 80}

const onlyAPI = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: t},
  spec: {podSelector: {matchLabels: {pod: db}}, ingress: [{from: [{podSelector: {matchLabels: {pod: api}}}]}]}}`

var shop = map[string]string{"policy.yaml": onlyAPI, "pods.yaml": box.PodYAML("t", "db", "", "") + box.PodYAML("t", "api", "", "") + box.PodYAML("t", "job", "", "")}

func reboot(t *testing.T, b *box.Box) {
	require.NoError(t, b.StopAgent())
	box.Sh(t, b.Node(), "env -i PATH=\"$PATH\" %s cleanup --keep-data '%s'", b.Record.Agent, strings.Join(b.Record.AgentArgs, "' '"))
	require.NoError(t, b.StartReady(box.WaitReady))
	for len(b.Record.Pods) > 0 { // the runtime deletes the former sandboxes
		require.NoError(t, b.DelPod(t.Context(), b.Record.Pods[0].Key()))
	}
}

func TestAfterARebootNoPodHasTheRightsOfAnother(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"))
	c := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Files: shop}, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "db", Node: "n1", Ports: []lab.Port{web}},
		lab.Pod{Namespace: "t", Name: "api", Node: "n2"}, lab.Pod{Namespace: "t", Name: "job", Node: "n2"})
	c.InForce(1)
	db, n2 := c.Boxes[0].Record.Pods[0], c.Boxes[1]
	reboot(t, n2)
	n2.Write("new.yaml", box.PodYAML("t", "new", "", ""))
	fresh, job, api := n2.Add(lab.Pod{Namespace: "t", Name: "new"}), n2.Add(lab.Pod{Namespace: "t", Name: "job"}), n2.Add(lab.Pod{Namespace: "t", Name: "api"})
	for i, to := range db.Addresses {
		require.Error(t, n2.Try(fresh.Netns, fresh.Addresses[i], to, web))
		require.Error(t, n2.Try(job.Netns, job.Addresses[i], to, web))
		n2.Eventually("api reaches db", func() bool { return n2.Try(api.Netns, api.Addresses[i], to, web) == nil })
	}
}

// The test does the work of the kubelet. The parts build on each other.
func TestAddressesWithAnAPIServer(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, IPv4: "10.78.0.0/29", IPv6: "fd00:78::/125", AgentFlags: []string{"--conntrack-entries=8192"}})
	api := apiserver.Start(t, apiserver.Options{Netns: string(b.Node())})
	do := func(method, path, body string) string {
		code, answer := api.Do(method, "/api/v1/namespaces/default"+path, body)
		require.Less(t, code, 300, answer)
		return answer
	}
	schedule := func(name string) lab.Pod {
		var created struct{ Metadata struct{ UID string } }
		require.NoError(t, json.Unmarshal([]byte(do(http.MethodPost, "/pods", `{metadata: {name: `+name+`,
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: r, uid: r, controller: true}]}, spec: {nodeName: box, containers: [{name: c, image: i}]}}`)), &created))
		return lab.Pod{Namespace: "default", Name: name, UID: created.Metadata.UID}
	}
	report := func(p *lab.AttachedPod, phase string) {
		do(http.MethodPatch, "/pods/"+p.Name+"/status", fmt.Sprintf("status: {phase: %s, podIP: %q, podIPs: [{ip: %[2]q}, {ip: %q}]}", phase, p.Addresses[0], p.Addresses[1]))
	}
	do(http.MethodPatch, "", "metadata: {labels: {weir.dev/allow-ips: 'true'}}")
	b.Restart(t, "--kubeconfig="+api.Admin)
	var pods []*lab.AttachedPod
	for i := range 5 {
		pods = append(pods, b.Add(schedule(fmt.Sprint("p", i))))
		report(pods[i], "Running")
	}

	t.Run("a full pool goes back to its pods after a reboot", func(t *testing.T) {
		for _, p := range pods[:2] {
			do(http.MethodPatch, "/pods/"+p.Name+"/status", "status: {podIP: null, podIPs: null}")
		}
		report(pods[4], "Succeeded")
		reboot(t, b)
		require.Equal(t, pods[4].Addresses[0], b.Add(schedule("heir")).Addresses[0], "a finished pod holds no address")
		_, err := b.AddPod(t.Context(), schedule("surplus"))
		require.ErrorContains(t, err, "4 belong to nodes or to other Pod objects")
		for _, i := range []int{3, 1, 2, 0} {
			again := b.Add(pods[i].Pod)
			require.Equal(t, pods[i].Addresses, again.Addresses)
			pods[i] = again
		}
	})

	t.Run("pods of a former prefix are named and evicted", func(t *testing.T) {
		out, _ := b.Weir(t, "status")
		require.NotContains(t, out, "pod-outside-pool")
		b.Restart(t, "--ipv4-pool=10.79.0.0/24", "--ipv6-pool=fd00:78::/120")
		out, code := b.Weir(t, "status")
		require.Equal(t, 1, code)
		require.Regexp(t, "pod-outside-pool: .*default/heir", out)

		report(b.Add(schedule("good")), "Running")
		do(http.MethodPost, "/pods", `{metadata: {name: agent, labels: {app.kubernetes.io/name: weir}}, spec: {nodeName: box, hostNetwork: true, containers: [{name: c, image: i}]}}`)
		do(http.MethodPatch, "/pods/agent/status", "status: {phase: Running}")
		cluster := kubeclient.Cluster{Namespace: "default", Kubectl: func(ctx context.Context, stdin string, args ...string) ([]byte, error) {
			if args[0] == "exec" { // needs a kubelet
				return exec.CommandContext(ctx, "sh", "-c", strings.ReplaceAll(args[len(args)-1], "weir ", box.Binary(t, "weir")+" --socket "+b.Socket()+" ")).Output()
			}
			out, err := api.Kubectl(stdin, args...)
			return []byte(out), err
		}}
		found, err := checks.FindUnmanaged(t.Context(), cluster)
		require.NoError(t, err)
		require.Len(t, found, 4)
		checks.RestartUnmanaged(t.Context(), cluster, found, 0)
		for _, p := range pods[:4] {
			require.Contains(t, do(http.MethodGet, "/pods/"+p.Name, ""), "deletionTimestamp")
		}
	})

	t.Run("an ADD right after the pod's file gets the annotated address", func(t *testing.T) {
		for i := range 5 {
			name, want := fmt.Sprint("file", i), fmt.Sprint("10.79.0.", 100+i)
			p, err := b.PreparePod(lab.Pod{Namespace: "default", Name: name})
			require.NoError(t, err)
			b.Write(name+".yaml", fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, annotations: {weir.dev/ips: %s}}, spec: {containers: []}}", name, want))
			require.NoError(t, b.Attach(t.Context(), p))
			require.Equal(t, want, p.Addresses[0].String())
		}
	})
}

func TestEndpointsOutliveSwappedIdentitiesAndASecondRecord(t *testing.T) {
	b := box.Start(t, box.Options{BPFRoot: testutils.Kernel(t).BPFRoot, Files: shop, AgentFlags: []string{"--conntrack-entries=8192"}})
	require.NoError(t, b.Detach(t.Context(), b.Add(lab.Pod{Namespace: "t", Name: "job"}))) // frees the number 1
	db, api := b.Add(lab.Pod{Namespace: "t", Name: "db", Ports: []lab.Port{web}}), b.Add(lab.Pod{Namespace: "t", Name: "api"})
	numbers := func() (list []struct{ ID, Identity any }) {
		require.NoError(t, json.Unmarshal([]byte(box.Sh(t, b.Node(), "%s --socket %s endpoint list -o json", box.Binary(t, "weir"), b.Socket())), &list))
		return list
	}
	rewrite := func(from, to string, pairs ...string) {
		text, err := os.ReadFile(filepath.Join(b.Dir(), from))
		require.NoError(t, err)
		require.Contains(t, string(text), pairs[0])
		require.NoError(t, os.WriteFile(filepath.Join(b.Dir(), to), []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600))
	}
	before := numbers()
	require.NoError(t, b.KillAgent())
	rewrite("data/identities.json", "data/identities.json", "pod=db", "pod=api", "pod=api", "pod=db")
	const second = "run/state/endpoints/1/endpoint.json"
	require.NoError(t, os.Mkdir(filepath.Join(b.Dir(), filepath.Dir(second)), 0o750))
	rewrite("run/state/endpoints/2/endpoint.json", second, `"id":2,`, `"id":1,`)
	require.NoError(t, b.StartReady(box.WaitReady))
	b.Settle()
	assert.Equal(t, before, numbers())
	out, _ := b.Weir(t, "status")
	assert.Contains(t, out, second+" could not be used and was set aside")
	b.Eventually("api reaches db", func() bool { return b.Try(api.Netns, api.Addresses[0], db.Addresses[0], web) == nil })
}
