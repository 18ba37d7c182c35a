package laptop

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (s *scene) nodeCommands(t *testing.T) {
	onN2 := " --socket " + s.Boxes[1].Socket()
	for _, command := range []string{
		"config list", "endpoint list", "endpoint get pod-name:shop/db",
		"identity list", "identity get 1", "ip list", "fqdn list", "fqdn cache", "log level", "policy list", "policy list --in-force",
		"policy get NetworkPolicy shop/db", "policy status", "service list", "service get shop/backend", "source list", "version",
	} {
		local := s.run(t, 0, "weir "+command+onN2+" -o json")
		require.JSONEq(t, local, s.run(t, 0, "weir "+command+" --live --node n2 -o json"), command)
	}
	// These answers change with time.
	for _, command := range []string{"endpoint log pod-name:shop/db", "endpoint timeline pod-name:shop/db", "flows stats", "log show", "node list", "node probes"} {
		require.NotEmpty(t, s.run(t, 0, "weir "+command+" --live --node n2"), command)
	}

	s.run(t, 0, "weir endpoint list --live", "(?s)^== n1\nID .*shop/frontend.*== n2\nID .*shop/db")
	s.run(t, 0, "weir endpoint get --live pod-name:shop/db", "(?s)^== n2\nid .*== not found on n1\n$")
	s.run(t, 2, "weir endpoint get --live pod-name:shop/nobody", "not found on n1, n2\n", "weir: .*shop/nobody")
	s.run(t, 1, "weir fqdn get --live example.com", "^== not found on n1, n2\n$")
	s.run(t, 2, "weir service get --live backend", "^weir: .*write NAMESPACE/NAME\n$")
	s.run(t, 2, "weir endpoint list --live --node n3", "no agent runs on the node n3")

	s.create(t, "nodes", "{metadata: {name: n3}}")
	defer s.server.Do("DELETE", "/api/v1/nodes/n3", "")
	var answers []struct {
		Node, Problem string
		Result        []struct{ Pod struct{ Name string } }
	}
	require.NoError(t, json.Unmarshal([]byte(s.run(t, 2, "weir endpoint list --live -l k8s:app=db -o json 2>errors")), &answers))
	require.Len(t, answers, 3)
	require.Empty(t, answers[0].Result)
	require.Equal(t, "db", answers[1].Result[0].Pod.Name)
	require.Contains(t, answers[2].Problem, "no agent runs on the node n3")
	s.run(t, 0, "cat errors", "no result from n3;")
}

func (s *scene) nodeChanges(t *testing.T) {
	const onN2 = " --live --node n2"
	local := func(node int, command string) string {
		return "weir " + command + " --socket " + s.Boxes[node-1].Socket()
	}

	for _, mode := range []string{"audit", "quiet"} {
		s.run(t, 0, "weir endpoint "+mode+" pod-name:shop/db on"+onN2)
		s.run(t, 0, local(2, "endpoint get pod-name:shop/db"), mode+" +on")
		s.run(t, 0, "weir endpoint "+mode+" pod-name:shop/db off"+onN2)
	}
	s.run(t, 0, "weir endpoint enforcement pod-name:shop/db node"+onN2, "enforcement node")
	s.run(t, 0, "weir fqdn clean"+onN2, "forgotten addresses: 0")
	s.run(t, 0, "weir config set deny-response reject"+onN2)

	s.run(t, 0, "weir log level info,policy=debug"+onN2, "policy +debug")
	require.NotContains(t, s.run(t, 0, local(1, "log level")), "policy  debug")

	s.run(t, 0, `echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed, namespace: test}, spec: {podSelector: {}}}' |
		weir policy apply -`+onN2, "applied NetworkPolicy test/closed")
	s.run(t, 0, local(2, "policy get NetworkPolicy test/closed"))
	s.run(t, 2, "weir policy get NetworkPolicy test/closed --live", "== n1: .*test/closed", "== n2\nNetworkPolicy", "no result from n1;")
	s.run(t, 0, "weir policy delete NetworkPolicy test/closed"+onN2, "deleted")

	var list struct{ Sources []struct{ Path string } }
	require.NoError(t, json.Unmarshal([]byte(s.run(t, 0, "weir source list -o json"+onN2)), &list))
	for _, source := range list.Sources {
		if source.Path != "" {
			s.run(t, 0, "weir source accept "+source.Path+onN2, "accepted")
			return
		}
	}
	t.Fatal("the agent has no folder")
}

// startMonitor returns once a monitor has printed a packet of n2. ended waits for its exit, and returns its errors.
func (s *scene) startMonitor(t *testing.T) (ended func() string) {
	var errOut bytes.Buffer
	monitor := s.command(t.Context(), "exec weir monitor --live --node n2 >monitor.log")
	monitor.Stderr = &errOut
	require.NoError(t, monitor.Start())

	db, batch := s.Record.Pods[1], s.Record.Pods[3]
	require.Eventually(t, func() bool {
		_ = s.Boxes[1].Try(batch.Netns, batch.Addresses[0], db.Addresses[0], tcp80) // it is denied
		out, _ := os.ReadFile(filepath.Join(s.home, "monitor.log"))
		return strings.Contains(string(out), "shop/batch")
	}, time.Minute, 100*time.Millisecond)

	return func() string {
		require.EqualError(t, monitor.Wait(), "exit status 2")
		return errOut.String()
	}
}

// No kubelet starts the pods, so the check can try nothing. test/kube runs all of it.
func (s *scene) checkWithoutKubectl(t *testing.T) {
	const check = "PATH= bin/weir check connectivity --agent-namespace network --wait 0"
	s.run(t, 1, check, "n2 .*the server pod does not run: see kubectl describe node n2; .*the Secret network/login does not exist")
	s.run(t, 0, "kubectl get pods,namespaces -A", "weir-check-.* pod/client-1 ", "namespace/weir-check-.* Terminating")

	s.run(t, 0, "kubectl -n network create secret docker-registry login --docker-server=registry.test --docker-username=u --docker-password=p")
	s.run(t, 1, check, "describe node n2\n")
	s.run(t, 0, `namespace=$(kubectl get secrets -A --no-headers -o custom-columns=:metadata.namespace | grep weir-check)
		kubectl -n $namespace get pods -o jsonpath='{..imagePullSecrets[*].name}{"\n"}'
		kubectl -n $namespace get secret login -o jsonpath='{.data.*}' | base64 -d`, `^login login login login\n.*registry\.test`)
}
