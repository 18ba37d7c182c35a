package folder

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/source/manifest"
)

func TestAnEditedTextSharesItsOtherPodsAndWorkloads(t *testing.T) {
	cache, same := &Cache{}, podA+"---\n"+workloadOf(manifest.KindJob, "j", "")
	old, err := cache.read([]byte(same), "old", Options{Offline: true})
	require.NoError(t, err)
	now, err := cache.read([]byte(denyAll+"---\n"+same), "new", Options{Offline: true})
	require.NoError(t, err)
	require.Same(t, old.Pods[0], now.Pods[0])
	require.Same(t, old.templates[0], now.templates[0])
}

func TestTheCacheNeverChangesObjectsLinesOrErrors(t *testing.T) {
	pod := func(name, more string) string {
		return "apiVersion: v1\nkind: Pod\nmetadata:\n  name: " + name + "\n" + more
	}
	pieces := []string{podA, denyAll, service, workloadOf(manifest.KindJob, "j", ""), "", "# comment\n\n" + pod("b", ""),
		pod("c", "  labels: &l {app: c}\n"), pod("d", "  labels: &l {app: d}\n"), pod("e", "  labels: *l\n"),
		pod("f", "  annotations:\n    kept: |+\n      text\n\n"), pod("g", "# one\u2028# two\r# three\n"),
		pod("h", "  ownerReferences: [{kind: Job, name: j}]\nspec: {containers: [{name: c, ports: [{containerPort: 80}]}]}\n"),
		"apiVersion: v1\nkind: PodList\nitems: &i\n- metadata: {name: i}\n- metadata: {name: k}\n",
		"apiVersion: v1\nkind: PodList\nitems: *i\n", pod("m", "  labels: {a: \"open\n"), pod("n", "...\n"),
		"data: &j [{metadata: {name: o}}]\n" + objectOf("v1", "ConfigMap"), "apiVersion: v1\nkind: PodList\nitems: *j\n"}
	cache, o := &Cache{}, Options{Offline: true}
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			between := rapid.SampledFrom([]string{"---\n", "---\n", "--- # next\n", "---\n---\n"}).Draw(t, "separator")
			text := []byte(strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 1, 5).Draw(t, "pieces"), between))
			want := newContents()
			wantErr := want.read(text, "f", o)
			got, err := cache.read(text, "f", o)
			require.Equal(t, fmt.Sprint(wantErr), fmt.Sprint(err))
			require.Equal(t, want, got)
		}
	})
}
