package k8s

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/source"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
)

// The server's only Pod is on another node, and the slices describe it under another name.
const (
	fromServer = "Pod/watched"
	fromSlices = "Pod/t/described"
)

// podSink is a sink that keeps only the ids of Pods.
type podSink struct {
	mu  sync.Mutex
	ids map[string]bool
}

func (*podSink) ReplaceTexts([]source.Kind)                 {}
func (*podSink) UpdateText(string, string, *string, string) {}

func (*podSink) Convert(object runtime.Object) *objects.Object {
	return objects.FromServer(object, objects.Options{})
}

func (s *podSink) Replace(kind string, all []*objects.Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if kind == table.Pod {
		s.ids = map[string]bool{}
		for _, o := range all {
			s.ids[o.ID] = true
		}
	}
}

func (s *podSink) Update(o *objects.Object, deleted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids[o.ID] = true
	if deleted {
		delete(s.ids, o.ID)
	}
}

func (s *podSink) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(s.ids)), " ")
}

func (f *fixture) slice(name string, spec v1alpha1.SliceSpec) v1alpha1.WeirEndpointSlice {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.version++
	return v1alpha1.WeirEndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: strconv.Itoa(f.version)}, Spec: spec}
}

// renewal returns a new one, which the former agent has seen some time ago.
func (f *fixture) renewal(age time.Duration) v1alpha1.WeirEndpointSlice {
	head := f.slice(v1alpha1.PublisherSlice, v1alpha1.SliceSpec{Publisher: &v1alpha1.Publisher{}})
	head.Spec.Publisher.Renewal = int64(f.version)

	mark, seen := filepath.Join(f.cfg.DataDir, renewalMark), time.Now().Add(-age)
	require.NoError(f.t, os.WriteFile(mark, []byte(strconv.Itoa(f.version)), 0o600))
	require.NoError(f.t, os.Chtimes(mark, seen, seen))
	return head
}

// serveSlices sets the answer to a list. The last of the slices must be the operator's first one.
func (f *fixture) serveSlices(all ...v1alpha1.WeirEndpointSlice) {
	described := f.slice("n1-0", v1alpha1.SliceSpec{Node: "n1", Endpoints: []v1alpha1.Endpoint{describedEntry("described", "10.0.0.1", "")}})
	items, err := json.Marshal(slices.Insert(all, 0, described))
	require.NoError(f.t, err)

	f.mu.Lock()
	defer f.mu.Unlock()
	f.bodies[ownPath+"weirendpointslices"] = `{"metadata":{"resourceVersion":"100"},"items":` + string(items) + "}"
}

// startScoped starts a mirror with Config.PodsOf.
func (f *fixture) startScoped(all ...v1alpha1.WeirEndpointSlice) *podSink {
	f.serveSlices(all...)
	f.names[pods] = []string{"watched"}

	f.cfg.Warnings, f.cfg.PodsOf = health.New(), "own"
	f.cfg.StateDir = f.cfg.DataDir
	f.m = New(f.cfg)
	sink := &podSink{}
	f.m.Subscribe(sink)

	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.m.Run(ctx) })
	f.stop = func() { cancel(); running.Wait() }
	pass(time.Second)
	return sink
}

func (f *fixture) renew() {
	f.m.pods.takeEvent(new(f.renewal(0)), false)
	pass(RenewEvery)
}

func TestAnAgentStartsWithAllPodsUnlessARecentRenewalVouchesForTheSlices(t *testing.T) {
	type list = []v1alpha1.WeirEndpointSlice
	for name, c := range map[string]struct {
		slices func(*fixture) list
		want   string
	}{
		"renewed":       {func(f *fixture) list { return list{f.renewal(RenewEvery)} }, fromSlices},
		"long ago":      {func(f *fixture) list { return list{f.renewal(time.Minute)} }, fromServer},
		"in the future": {func(f *fixture) list { return list{f.renewal(-time.Minute)} }, fromServer},
		"six times in the minute since": {func(f *fixture) list {
			renewal := f.renewal(time.Minute)
			renewal.Spec.Publisher.Renewal += 6
			return list{renewal}
		}, fromSlices},
		"twice in the minute since": {func(f *fixture) list {
			renewal := f.renewal(time.Minute)
			renewal.Spec.Publisher.Renewal += 2
			return list{renewal}
		}, fromServer},
		"no operator": {func(*fixture) list { return nil }, fromServer},
		"a node has left the store since": {func(f *fixture) list {
			renewal := f.renewal(0)
			return list{f.slice("n2-0", v1alpha1.SliceSpec{Node: "n2", PodsRemain: true}), renewal}
		}, fromServer},
	} {
		simulate(t, func(t *testing.T, f *fixture) {
			sink := f.startScoped(c.slices(f)...)
			pass(renewalPatience)
			require.Equal(t, c.want, sink.String(), name)
			require.True(t, f.synced(), name)
		})
	}
}

func TestOnlyAStartWithoutARecentMarkWaitsForTheNextRenewal(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		require.Equal(t, fromSlices, f.startScoped(f.renewal(RenewEvery)).String())
	})

	simulate(t, func(t *testing.T, f *fixture) {
		sink := f.startScoped(f.renewal(time.Hour))
		pass(RenewEvery / 2)
		require.False(t, f.synced())

		f.serveSlices(f.renewal(time.Hour))
		pass(time.Second)
		require.Equal(t, fromSlices, sink.String())
		require.True(t, f.synced())
	})
}

func TestAnAgentWatchesAllPodsWhileTheRenewalsStayAway(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		sink := f.startScoped(f.renewal(0))
		for range 2 {
			for range 10 {
				f.renew()
				require.Equal(t, fromSlices, sink.String())
			}
			pass(renewalLasts)
			require.Equal(t, fromServer, sink.String())
			require.Empty(t, f.warnings())
		}
	})
}

func TestAnOutageOfTheServerCausesNoListOfAllPods(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		sink := f.startScoped(f.renewal(0))
		f.change(func() { f.down = true; f.cut() })
		pass(10 * time.Minute)
		for f.change(func() { f.down = false }); f.m.IsAway(); {
			pass(time.Second)
		}
		pass(RenewEvery)
		require.Equal(t, fromSlices, sink.String())
	})
}

func TestASliceSaysWhetherThePodsOfItsRemovedEntriesStillRun(t *testing.T) {
	for name, c := range map[string]struct {
		hasLeft   bool
		withdrawn map[string]bool
		want      bool
	}{
		"the pod has ended":         {},
		"its labels have no number": {withdrawn: map[string]bool{"a": true}, want: true},
		"the node leaves the store": {hasLeft: true, want: true},
	} {
		s := NewStore(nil, "own")
		spec := v1alpha1.SliceSpec{Node: "own", PodsRemain: !c.want, Endpoints: []v1alpha1.Endpoint{describedEntry("a", "10.0.0.1", "")}}
		s.replace(nil, []v1alpha1.WeirEndpointSlice{{ObjectMeta: metav1.ObjectMeta{Name: "own-0"}, Spec: spec}})
		s.hasLeft, s.withdrawn = c.hasLeft, c.withdrawn
		writes := s.sliceWrites()
		require.Len(t, writes, 1, name)
		require.Equal(t, v1alpha1.SliceSpec{Node: "own", PodsRemain: c.want}, writes[0].Spec, name)
	}
}
