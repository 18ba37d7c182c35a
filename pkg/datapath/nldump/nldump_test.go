package nldump

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

func TestAnInterruptedListIsNeverReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		interrupted := func(times int) ([]string, error) {
			return Retry(func() ([]string, error) {
				if times--; times >= 0 {
					return []string{"part"}, netlink.ErrDumpInterrupted
				}
				return []string{"whole"}, nil
			})
		}
		list, err := interrupted(100)
		require.NoError(t, err)
		require.Equal(t, []string{"whole"}, list)
		list, err = interrupted(1 << 30)
		require.ErrorContains(t, err, "kept changing")
		require.Empty(t, list)
	})
}
