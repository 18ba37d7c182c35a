package cell

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/testutils"
)

// An identity that only the programs of a link tell of is no other pod's, although no
// map has it and its labels are not known.
func TestN02TheIdentityOfALinkIsNotGivenAway(t *testing.T) {
	env := testutils.Kernel(t)
	m, err := pinned.Open(bpf.Root{Path: env.BPFRoot}, pinned.Sizes{CTEntries: 1024, IPCacheEntries: 16, Policies: policymap.Limits{Entries: 16}, EventBytes: 1 << 16})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, m.Close())
		require.NoError(t, os.RemoveAll(filepath.Join(env.BPFRoot, "maps")))
	})
	repo, err := repository.New(repository.Config{})
	require.NoError(t, err)
	first := identity.NumericIdentity(0)
	for _, busy := range []bool{false, true} {
		found := &restorer.Survey{}
		if busy {
			found.Busy = []identity.NumericIdentity{0, first}
		}
		ids, err := Config{DataDir: t.TempDir(), StateDir: t.TempDir()}.newIdentities(&cell.DefaultLifecycle{}, m, found, repo, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		given, err := ids.Acquire(t.Context(), labels.NewLabelArray(labels.New("k8s", "app", "web")))
		require.NoError(t, err)
		require.NotEqual(t, first, given.ID)
		first = given.ID
	}
}
