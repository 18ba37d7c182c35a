package filesource

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/source/objects"
)

// fakeIdentities records every change of the keys, with the number of policies in force.
type fakeIdentities struct {
	repo  *fakeRepository
	calls []string
	last  string
	err   error
}

func (f *fakeIdentities) Restored() bool       { return true }
func (f *fakeIdentities) Assume(keys []string) { f.note(fmt.Sprint("assume ", keys)) }

func (f *fakeIdentities) Want(keys []string) func(context.Context) error {
	f.note(fmt.Sprint("want ", keys))
	return func(context.Context) error { return f.err }
}

func (f *fakeIdentities) note(call string) {
	if call != f.last {
		f.last, f.calls = call, append(f.calls, fmt.Sprint(call, " at ", len(f.repo.policies)))
	}
}

// filtering returns a source with the default filter of labels, for restarted.
func filtering(t *testing.T, dir string) *Source {
	s, _, _, _ := newSource(t)
	s.cfg.Dirs, s.pipeline.Options = []string{dir}, objects.Options{Labels: labels.DefaultFilter()}
	return s
}

func TestFilteredKeysComeBeforeTheirPolicyAndGoAfterIt(t *testing.T) {
	dir := t.TempDir()
	s := filtering(t, dir)
	var ids *fakeIdentities
	start := func() {
		ids = &fakeIdentities{}
		s, ids.repo = restarted(t, s)
		s.pipeline.SetIdentities(ids)
		must(t, s.Scan())
	}
	called := func(want ...string) {
		t.Helper()
		require.Equal(t, want, ids.calls)
		ids.calls = nil
	}
	by := func(name, key string) string { return strings.Replace(policyOf(name), "{app:", "{"+key+":", 1) }
	put(t, dir, "a.yaml", policyOf("a"))
	start()
	called("assume [] at 0", "want [] at 1")

	_, _, _, err := s.Put([]byte(by("b", "controller-uid")), "b")
	must(t, err)
	_, _, err = s.Delete("NetworkPolicy", "x", "b")
	must(t, err)
	called("want [controller-uid] at 1", "want [] at 1")

	ids.err = errors.New("no number is free")
	put(t, dir, "b.yaml", by("b", "controller-uid"))
	must(t, s.Scan())
	have(t, "the pods cannot change", ids.repo, "a")
	told(t, "the pods cannot change", s, codeKeys, "controller-uid", "no number is free")

	start()
	have(t, "before the endpoints are restored", ids.repo, "a")
	s.CatchUp()
	have(t, "after it", ids.repo, "a", "b")
	called("assume [] at 0", "want [controller-uid] at 1")
	well(t, "after it", s)

	put(t, dir, "b.yaml", "{")
	start() // held
	called("assume [controller-uid] at 0", "want [controller-uid] at 2")

	name := s.folders[0].files[filepath.Join(dir, "b.yaml")].versions[0].Name
	must(t, filepath.WalkDir(s.cfg.DataDir, func(path string, _ os.DirEntry, err error) error {
		if strings.HasSuffix(path, name) {
			return os.Remove(path)
		}
		return err
	}))
	start() // lost
	_, _, _, err = s.Put([]byte(by("c", "etcd_node")), "c")
	require.ErrorContains(t, err, "while an object is lost")
	called("assume [controller-uid] at 0")
	put(t, dir, "b.yaml", policyOf("b"))
	must(t, s.Scan())
	called("want [] at 2")

	put(t, dir, "c.yaml", `{apiVersion: v1, kind: Service, metadata: {name: s, namespace: x}, spec: {selector: {etcd_node: a}}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: c, namespace: x},
 spec: {endpointSelector: {}, egress: [{toServices: [{k8sService: {serviceName: s, namespace: x}}]}]}}`)
	must(t, s.Scan())
	called("want [etcd_node] at 2")
}

// stuckIdentities gains no key before free is closed.
type stuckIdentities struct {
	free   chan struct{}
	wanted []string
}

func (*stuckIdentities) Restored() bool  { return false }
func (*stuckIdentities) Assume([]string) {}

func (f *stuckIdentities) Want(keys []string) func(context.Context) error {
	f.wanted = keys
	return func(ctx context.Context) error {
		select {
		case <-f.free:
			return nil
		case <-ctx.Done():
			return errors.New("an endpoint is stuck")
		}
	}
}

func TestAPolicyThatWaitsForKeysHoldsBackNoOtherChange(t *testing.T) {
	dir, now, ids := t.TempDir(), time.Now(), &stuckIdentities{free: make(chan struct{})}
	s, repo := restarted(t, filtering(t, dir))
	s.pipeline.SetIdentities(ids)
	s.pipeline.Now = func() time.Time { return now }
	scan := func() {
		t.Helper()
		for range 2 {
			must(t, s.Scan())
			s.pipeline.Lock()
			now = now.Add(2 * fewerAfter)
			s.pipeline.Unlock()
		}
	}
	by := func(name, key string) string { return strings.Replace(policyOf(name), "{app:", "{"+key+":", 1) }
	put(t, dir, "old.yaml", policyOf("old"))
	put(t, dir, "other.yaml", policyOf("other"))
	scan()

	put(t, dir, "new.yaml", by("new", "controller-uid"))
	must(t, os.Remove(filepath.Join(dir, "old.yaml")))
	put(t, dir, "deny.yaml", policyOf("deny"))
	scan()
	have(t, "the replaced file stays", repo, "deny", "old", "other")
	told(t, "a file waits", s, codeKeys, "controller-uid", "stuck")

	done := make(chan error, 1)
	go func() { _, _, _, err := s.Put([]byte(by("slow", "etcd_node")), "slow"); done <- err }()
	require.Eventually(t, func() bool {
		s.pipeline.Lock()
		defer s.pipeline.Unlock()
		return slices.Contains(ids.wanted, "etcd_node")
	}, time.Minute, time.Millisecond)
	must(t, os.Remove(filepath.Join(dir, "other.yaml")))
	_, _, _, err := s.Put([]byte(policyOf("fast")), "fast")
	must(t, err)
	scan()
	s.pipeline.Lock()
	have(t, "a request waits too", repo, "deny", "fast", "old")
	require.Equal(t, []string{"controller-uid", "etcd_node"}, ids.wanted)
	s.pipeline.Unlock()

	close(ids.free)
	must(t, <-done)
	have(t, "the keys are there", repo, "deny", "fast", "new", "slow")
	well(t, "the keys are there", s)
}
