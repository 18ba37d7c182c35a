package repository

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

func allowPath(path string) *types.Policy {
	p := allowFrom("n", "web", "client", 80)
	p.Rules[0].Peers, p.Rules[0].L7 = nil, &types.L7{Parser: types.ParserHTTP, HTTP: []types.HTTPMatch{{Path: path}}}
	return p
}

// setFor puts a rule for the path in force and returns the number of its set.
func setFor(t *testing.T, r *Repository, path string) types.L7SetID {
	replace(t, r, allowPath(path))
	id := resolve(t, r, "web", 1000).State.Decide(types.Ingress, 2000, 0, http.Proto, 80).L7[0]
	require.Equal(t, path, r.L7Sets()[id].Rules[0].HTTP[0].Path)
	return id
}

func TestASetKeepsItsNumberAndContentOverRestarts(t *testing.T) {
	dir := t.TempDir()
	first := newRepository(t, dir)
	a, b := setFor(t, first, "/a"), setFor(t, first, "/b")
	require.NotEqual(t, a, b)
	second := newRepository(t, dir)
	require.Equal(t, first.L7Sets(), second.L7Sets())
	require.Equal(t, b, setFor(t, second, "/b"))

	require.NoError(t, os.WriteFile(filepath.Join(dir, SetsFileName), []byte("{"), 0o600))
	third, err := New(Config{StateDir: dir, BusySets: func() map[types.L7SetID]bool { return map[types.L7SetID]bool{a: true, b: true} }})
	require.NoError(t, err)
	require.Greater(t, setFor(t, third, "/c"), b, "a number in the kernel gets no second meaning")
}

func TestOnlySetsThatStayUnusedAreReleased(t *testing.T) {
	r := newRepository(t, "")
	unused, inKernel, current := setFor(t, r, "/a"), setFor(t, r, "/b"), setFor(t, r, "/c")
	r.PruneL7Sets(nil)
	require.Len(t, r.L7Sets(), 3)
	r.PruneL7Sets(map[types.L7SetID]bool{inKernel: true})
	require.Len(t, r.L7Sets(), 2)
	require.NotContains(t, r.L7Sets(), unused)
	require.Greater(t, setFor(t, r, "/d"), current)
}

func TestResolveNamesTheRuleForWhichNoSetIsLeft(t *testing.T) {
	r := newRepository(t, "")
	for id := range types.MaxL7Set {
		r.sets.Sets[id+1] = types.L7Set{}
	}
	replace(t, r, allowPath("/a"))
	_, err := r.Resolve(policy.Subject{Identity: 1000, Labels: app("web")})
	require.ErrorContains(t, err, "NetworkPolicy x/n ingress[0]")
	delete(r.sets.Sets, 7)
	require.EqualValues(t, 7, setFor(t, r, "/a"))
}
