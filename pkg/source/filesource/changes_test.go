package filesource

import (
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source/ingest"
)

func TestN52ChangesAreListedByFile(t *testing.T) {
	pod := func(name, uid string) string {
		return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {namespace: x, name: %s, uid: %s}}\n", name, uid)
	}
	policy := func(name string) string { return "---\n" + strings.Replace(denyAll, "deny", name, 1) }
	s, _, _, dir := newSource(t)
	put(t, dir, "pods.yaml", pod("a", "one")+pod("b", "one"))
	put(t, dir, "more.yaml", pod("c", "one"))
	put(t, dir, "p.yaml", policy("moves")+policy("goes"))
	put(t, dir, "q.yaml", policy("stays"))
	scan(t, s)
	got := map[string]ingest.Change{}
	s.pipeline.Trail = func(c ingest.Change) {
		file := strings.TrimPrefix(c.File, dir+"/")
		got[file] = ingest.Change{Put: append(got[file].Put, c.Put...), Gone: append(got[file].Gone, c.Gone...)}
	}
	put(t, dir, "pods.yaml", pod("a", "one")+pod("b", "two")+pod("d", "one"))
	put(t, dir, "r.yaml", policy("moves")+"---\n{apiVersion: v1, kind: Namespace, metadata: {name: x}}")
	remove(t, dir, "more.yaml")
	remove(t, dir, "p.yaml")
	later(t, s)
	require.Equal(t, map[string]ingest.Change{
		"":          {Put: []string{"Namespace x"}},
		"more.yaml": {Gone: []string{"Pod x/c"}},
		"p.yaml":    {Gone: []string{"NetworkPolicy x/goes"}},
		"pods.yaml": {Put: []string{"Pod x/b", "Pod x/d"}},
		"r.yaml":    {Put: []string{"NetworkPolicy x/moves"}},
	}, got)
	clear(got)
	later(t, s)
	require.Empty(t, got, "nothing has changed")
}

func TestN52ASourceTellsOfChangedFilesAndNotOfTheAPI(t *testing.T) {
	s, _, _, dir := newSource(t)
	var told []ingest.Change
	s.pipeline.Trail = func(c ingest.Change) {
		if c.Revision == 0 && !c.Start {
			t.Errorf("a change has no revision: %+v", c)
		}
		c.Revision = 0
		told = append(told, c)
	}
	expect := func(when string, want ...ingest.Change) {
		t.Helper()
		if !reflect.DeepEqual(told, want) {
			t.Errorf("%s: told %+v, want %+v", when, told, want)
		}
		told = nil
	}
	put(t, dir, "a.yaml", podA)
	scan(t, s)
	expect("the start", ingest.Change{Put: []string{"Pod x/a"}, Start: true})
	put(t, dir, "b.yaml", denyAll)
	scan(t, s)
	expect("a new file", ingest.Change{File: filepath.Join(dir, "b.yaml"), Put: []string{"NetworkPolicy x/deny"}})
	scan(t, s)
	expect("nothing changed")
	put(t, dir, "b.yaml", "kind: NetworkPolicy\n")
	scan(t, s)
	expect("a broken file changes nothing")
	if _, _, _, err := s.Put([]byte("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: own, namespace: x}\nspec: {podSelector: {}}\n"), "x.yaml"); err != nil {
		t.Fatal(err)
	}
	expect("what the API put is told by the API")
}
