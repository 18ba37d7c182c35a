package filesource

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// agent is a source that follows an API server, with the directories of the agents before it.
type agent struct {
	*Source
	t      *testing.T
	mirror *unlistedMirror
	repo   *fakeRepository
	rows   *tables.Tables
}

// unlistedMirror reports that it has not read the server, until the agent has started from its lists.
type unlistedMirror struct {
	keyedMirror
	isListed bool
}

func (m *unlistedMirror) Kinds() []source.Kind {
	if m.isListed {
		return nil
	}
	return []source.Kind{{Name: kinds.Pod, Problem: "away"}}
}

func newAgent(t *testing.T, dataDir, stateDir string) *agent {
	s, repo, rows, _ := newSource(t)
	a := &agent{Source: s, t: t, mirror: &unlistedMirror{}, repo: repo, rows: rows}
	a.mirror.texts = map[string]string{}
	s.pipeline.Mirror = a.mirror
	s.cfg.DataDir, s.pipeline.StateDir = dataDir, stateDir
	s.cfg.Dirs = nil
	s.pipeline.Drains = true
	require.NoError(t, s.Restore())
	return a
}

func (a *agent) next() *agent { return newAgent(a.t, a.cfg.DataDir, a.pipeline.StateDir) }

// send gives objects to the pipeline as pkg/k8s does, and puts them in force.
func (a *agent) send(all ...string) {
	for _, object := range all {
		text, err := yaml.YAMLToJSON([]byte(object))
		require.NoError(a.t, err)
		d, err := k8s.FromJSON(text, "")
		require.NoError(a.t, err)

		if typed := objects.NewTyped(d.Kind); typed == nil || d.Kind == kinds.Node {
			a.mirror.set(a.t, object, true)
		} else {
			require.NoError(a.t, json.Unmarshal(text, typed))
			a.mirror.sink.Update(a.mirror.sink.Convert(typed), false)
		}
	}
	a.mirror.isListed = true
	scan(a.t, a.Source)
}

// state returns all rows.
func (a *agent) state() string {
	txn := a.rows.DB.ReadTxn()
	text, err := json.Marshal([]any{
		statedb.Collect(a.rows.Pods.All(txn)), statedb.Collect(a.rows.Namespaces.All(txn)),
		statedb.Collect(a.rows.Nodes.All(txn)), statedb.Collect(a.rows.Services.All(txn)),
	})
	require.NoError(a.t, err)
	return string(text)
}

func TestAnAgentStartsWithoutTheServerAsTheLastOneEnded(t *testing.T) {
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 0))
		var all []string
		for range 40 {
			all = append(all, randomObject(r))
		}
		first := newAgent(t, t.TempDir(), t.TempDir())
		first.send(all...)
		if seed%2 == 1 {
			require.NoError(t, first.store.MarkOutdated())
		}
		first.pipeline.SaveSnapshot("record")

		second := first.next()
		require.True(t, second.pipeline.RestoreSnapshot("record"))
		scan(t, second.Source)
		require.JSONEq(t, first.state(), second.state(), "seed %d", seed)
		require.Equal(t, first.repo.policies, second.repo.policies, "seed %d", seed)
		require.True(t, second.pipeline.Complete(), "seed %d", seed)
	}
}

func TestAPolicyThatStopsPodsDoesSoAfterAStartWithoutTheServer(t *testing.T) {
	first := newAgent(t, t.TempDir(), t.TempDir())
	first.send("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: x, name: a}, spec: {podSelector: {matchLabel: {}}}}")
	first.pipeline.SaveSnapshot("")

	second := first.next()
	require.True(t, second.pipeline.RestoreSnapshot(""))
	scan(t, second.Source)
	require.Error(t, second.pipeline.Blocker(labels.PodLabels(labels.Pod{Namespace: "x", Cluster: "default"})))
}

func TestASnapshotThatMayBeOutdatedIsNotUsed(t *testing.T) {
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: x}}"
	for name, spoil := range map[string]func(*agent){
		"the server has sent a change":  func(a *agent) { a.send(namespace) },
		"another agent has read it":     func(a *agent) { a.next().send(namespace) },
		"a former release has read it":  func(a *agent) { a.pipeline.SaveSnapshot("another record") },
		"the file is from another boot": func(a *agent) { a.pipeline.Boot = "another"; a.pipeline.SaveSnapshot("record") },
		"the file is cut off": func(a *agent) {
			require.NoError(t, os.Truncate(filepath.Join(a.pipeline.StateDir, "api-server.json.gz"), 40))
		},
	} {
		first := newAgent(t, t.TempDir(), t.TempDir())
		first.send(namespace)
		first.pipeline.SaveSnapshot("record")
		require.True(t, first.next().pipeline.RestoreSnapshot("record"), name)
		spoil(first)
		require.False(t, first.next().pipeline.RestoreSnapshot("record"), name)
	}
}

func serverSlice(address string) string {
	return fmt.Sprintf("{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, endpoints: [{addresses: [%s]}],"+
		" metadata: {namespace: default, name: kubernetes, labels: {kubernetes.io/service-name: kubernetes}}}", address)
}

// drain runs the drains for a while. Each address has a connection from the given time; zero: none.
func (a *agent) drain(d time.Duration, opened time.Time) {
	ctx, cancel := context.WithTimeout(a.t.Context(), d)
	defer cancel()
	var running sync.WaitGroup
	running.Go(func() {
		a.pipeline.RunDrains(ctx, func(addresses []netip.Addr) (map[netip.Addr]time.Time, error) {
			oldest := map[netip.Addr]time.Time{}
			for _, address := range addresses {
				if !opened.IsZero() {
					oldest[address] = opened
				}
			}
			return oldest, nil
		})
	})
	running.Wait()
	scan(a.t, a.Source)
}

func TestAServerThatHasLeftKeepsItsRightsForItsConnections(t *testing.T) {
	const former, present = "192.0.2.1", "192.0.2.2"
	for name, c := range map[string]struct {
		then func(a *agent, before time.Time)
		want []string
	}{
		"while one is open": {func(a *agent, before time.Time) { a.drain(4*time.Minute, before) }, []string{former, present}},
		"not for ever":      {func(a *agent, before time.Time) { a.drain(6*time.Minute, before) }, []string{present}},
		"not without one":   {func(a *agent, _ time.Time) { a.drain(3*time.Second, time.Time{}) }, []string{present}},
		"not for a later one": {func(a *agent, before time.Time) {
			a.drain(2*time.Second, before)
			a.drain(3*time.Second, time.Now())
		}, []string{present}},
		"not when a pod has the address": {func(a *agent, _ time.Time) {
			a.send("{apiVersion: v1, kind: Namespace, metadata: {name: x}}",
				"{apiVersion: v1, kind: Pod, metadata: {namespace: x, name: p}, status: {podIP: "+former+"}}")
			a.send("{apiVersion: v1, kind: Pod, metadata: {namespace: x, name: p}, status: {phase: Failed}}")
		}, []string{present}},
	} {
		synctest.Test(t, func(t *testing.T) {
			before := time.Now().Add(-time.Hour)
			first := newAgent(t, t.TempDir(), t.TempDir())
			first.send(serverSlice(former))
			first.drain(time.Second, before)

			second := first.next() // the server leaves while no agent runs
			second.send(serverSlice(present))
			c.then(second, before)
			require.Equal(t, c.want, servers(second.rows), name)
		})
	}
}
