package k8s

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/sharing/store"
)

func TestASliceThatWentBackCountsOnlyIfItsNodeLeavesIt(t *testing.T) {
	type list = []v1alpha1.WeirEndpointSlice
	slice := func(node, version string) v1alpha1.WeirEndpointSlice { // its pod is named after both
		return v1alpha1.WeirEndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: node + "-0", ResourceVersion: version},
			Spec: v1alpha1.SliceSpec{Node: node, Endpoints: []v1alpha1.Endpoint{{Addresses: []string{"10.0.0.1"}, Pod: node + "@" + version}}}}
	}
	pods := func(c store.Change) (names []string) {
		for _, e := range c.Endpoints {
			names = append(names, e.Pod)
		}
		return names
	}
	s := NewStore(nil, "own")
	s.replace(nil, list{slice("own", "20"), slice("same", "5"), slice("corrects", "21"), slice("leaves", "22")})
	require.False(t, s.wentBack(list{slice("own", "20"), slice("same", "5"), slice("corrects", "30"), slice("leaves", "22"), slice("new", "31")}))
	require.True(t, s.wentBack(list{slice("own", "20"), slice("same", "5"), slice("corrects", "21")}))

	restored := list{slice("own", "10"), slice("same", "5"), slice("corrects", "11"), slice("leaves", "12")}
	for range 2 { // a second list changes nothing
		require.True(t, s.wentBack(restored))
		all, _ := s.replace(nil, restored)
		require.Equal(t, []string{"same@5", "own@10"}, pods(all))
	}
	var later store.Change
	s.takeSlice(&later, slice("corrects", "13"), false)
	s.takeDoubted(&later)
	require.Equal(t, []string{"corrects@13", "leaves@12"}, pods(later))
	require.False(t, s.wentBack(list{slice("own", "10"), slice("same", "5"), slice("corrects", "13"), slice("leaves", "12")}))
}

// slowMirror needs ten seconds for a list.
type slowMirror struct{ store.Unread }

func (slowMirror) Replace(identity.IdentityMap, []store.Endpoint) { time.Sleep(10 * time.Second) }

func TestASliceThatWentBackIsReportedBeforeASlowMirrorRemovesItsPods(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		for _, resource := range []string{"weiridentities", "weirclaims", "weirendpointslices"} {
			f.names[ownPath+resource] = nil
			f.bodies["/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"+resource+"."+v1alpha1.Group] =
				fmt.Sprintf(`{"metadata":{"labels":{%q:"%d"}}}`, v1alpha1.SchemaLabel, v1alpha1.Schema)
		}
		const path = ownPath + "weirendpointslices"
		f.names[path] = []string{"other-0"}
		s := NewStore(f.cfg.Client, "own")
		doubted := func() int { s.mu.Lock(); defer s.mu.Unlock(); return len(s.doubted) }
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.Run(ctx, slowMirror{})
		pass(time.Minute)
		f.change(func() { f.version--; f.watches[path].CloseWithError(io.ErrUnexpectedEOF) })
		require.Equal(t, 1, doubted())
		pass(store.Grace - 5*time.Second) // change has let five seconds pass
		require.Zero(t, doubted())
	})
}
