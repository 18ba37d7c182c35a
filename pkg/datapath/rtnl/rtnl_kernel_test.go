package rtnl

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestARequestGoesToTheNamespaceOfItsThread(t *testing.T) {
	testutils.Kernel(t)
	home, other := testutils.NewNetns(t), testutils.NewNetns(t)
	has := func(name string) bool {
		_, err := Handle().LinkByName(name)
		return err == nil
	}
	home.Do(t, func() {
		testutils.VethPair(t, "here", other, "there")
		require.NotSame(t, Handle(), Handle())
		Keep()
		t.Cleanup(func() { kept.Swap(nil).handle.Close() })
		require.Same(t, Handle(), Handle())
		require.True(t, has("here"))
		require.False(t, has("there"))
	})
	other.Do(t, func() {
		require.False(t, has("here"))
		require.True(t, has("there"))
	})
}
