//go:build kube

package kube

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/kube/secondengine"
)

func TestChainedBesideKubeRouter(t *testing.T) {
	secondengine.Play(t, startBesideKubeRouter(t), "kube-router")
}

// besideKubeRouter has two nodes on flannel, whose NetworkPolicies kube-router enforces, as on k3s.
// The workloads call each other by the names of their Services.
type besideKubeRouter struct{ firstWay }

func startBesideKubeRouter(t *testing.T) besideKubeRouter {
	images := t.TempDir()
	runScript(t, tree, `ln -sr build/weir-image.tar "$0"; install/image.sh localhost/engine:1 "$0/engine.tar" "$@"`, images,
		apiserver.Program("kube-router"), apiserver.Program("coredns"), apiserver.Program("app"),
		"ipset", "iptables-nft=/bin/iptables", "iptables-nft=/bin/iptables-save", "iptables-nft=/bin/iptables-restore")

	c := startCluster(t, "ipv4", true, extras{stays: true, network: "flannel", images: fmt.Sprintf("%q/*.tar", images)})
	c.addNode()

	r := besideKubeRouter{firstWay{trial: trial{day: &day{cluster: c}, home: t.TempDir()}, shared: t.TempDir()}}
	r.must(fmt.Sprintf("ln -sr install %q; mkdir %q/{res,ctl}", r.home, r.shared))
	r.control("rate", "10")

	xtables := strings.TrimSpace(r.must("echo /usr/lib/$(gcc -print-multiarch)/xtables"))
	r.applyFile("cluster.yaml", "XTABLES", xtables)
	r.must("kubectl -n kube-system rollout status deployment,daemonset --timeout=4m")
	return r
}

// applyFile applies a file of testdata/secondengine, in which it replaces words.
func (r besideKubeRouter) applyFile(name string, oldAndNew ...string) {
	text, err := os.ReadFile(filepath.Join("testdata/secondengine", name))
	require.NoError(r.t, err)
	r.Apply(strings.NewReplacer(oldAndNew...).Replace(string(text)))
}

func (r besideKubeRouter) Command(ctx context.Context, script string) *exec.Cmd {
	return r.command(ctx, r.atHome(script))
}

func (r besideKubeRouter) Install(*testing.T) { r.readme("helm install", "rollout status") }

func (r besideKubeRouter) Enforce(*testing.T) {
	r.readme("chained.enforceNamespaces", "rollout status", "chained.mode=enforce", "rollout status")
}

func (r besideKubeRouter) Deploy(_ *testing.T, workloads ...secondengine.Workload) {
	for _, w := range workloads {
		tasks := []string{fmt.Sprintf(`"serve,,:%d"`, secondengine.Port)}
		for _, server := range w.Servers {
			tasks = append(tasks, fmt.Sprintf(`"load,%s,%[1]s.%s.svc.cluster.local.:%d"`, server, secondengine.Namespace, secondengine.Port))
		}
		r.applyFile("workload.yaml", "WORKLOAD", w.Name, "HOST", fmt.Sprint("node", w.Node), "TASKS", strings.Join(tasks, ", "), "SHARED", r.shared)
	}
	r.must("kubectl -n " + secondengine.Namespace + " rollout status deployment --timeout=4m")
}

// Calls reads the lines "MILLISECONDS CLIENT SERVER RESULT" that the pods have written.
func (r besideKubeRouter) Calls(t *testing.T) (calls []secondengine.Call) {
	for line := range strings.Lines(r.must(fmt.Sprintf("cat %q/res/*.log", r.shared))) {
		text, isWhole := strings.CutSuffix(line, "\n")
		if !isWhole {
			continue
		}

		fields := strings.SplitN(text, " ", 4)
		require.Len(t, fields, 4, line)
		begin, err := strconv.ParseInt(fields[0], 10, 64)
		require.NoError(t, err, line)

		call := secondengine.Call{Begin: time.UnixMilli(begin), Client: fields[1], Server: fields[2]}
		if fields[3] != "ok" {
			call.Problem = fields[3]
		}
		calls = append(calls, call)
	}
	return calls
}

func (r besideKubeRouter) Reaches(t *testing.T, client, server string) bool {
	out, err := r.try(fmt.Sprintf(`address=$(kubectl -n %s get pod -l app=%s -o 'jsonpath={.items[0].status.podIP}')
		kubectl -n %[1]s exec deployment/%[3]s -- env RES=/dev/shm app once,probe,$address:%d`, secondengine.Namespace, server, client, secondengine.Port))
	if err != nil {
		assert.Contains(t, out, "dial tcp4", "only the connection itself may fail")
	}
	return err == nil
}
