package services

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheTopCgroupOfANodeInAContainerHoldsTheNode(t *testing.T) {
	testutils.Kernel(t)
	find := func(dir string) attach.Cgroup {
		c, err := attach.FindCgroup(dir)
		require.NoError(t, err)
		return c
	}
	group, err := os.MkdirTemp(find("/sys/fs/cgroup").Path, "weir-test-")
	require.NoError(t, err)
	defer func() { assert.NoError(t, os.Remove(group)) }()
	top := t.TempDir()
	require.NoError(t, unix.Mount(group, top, "", unix.MS_BIND, ""))
	defer func() { assert.NoError(t, unix.Unmount(top, unix.MNT_DETACH)) }()
	assert.False(t, find(top).HoldsNode(), "the agent's own container")

	pods := filepath.Join(group, "pods")
	require.NoError(t, os.Mkdir(pods, 0o700))
	assert.True(t, find(top).HoldsNode(), "a container with pods")
	assert.False(t, find(group).HoldsNode(), "a part of the hierarchy")
	require.NoError(t, os.Remove(pods))
}
