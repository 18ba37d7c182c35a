package services

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestOutsideClientsWithStoresAndTunnel(t *testing.T) {
	box.WithStoresAndTunnel(t, func(t *testing.T) {
		startSite(t, testutils.Kernel(t, tools...), "vxlan").check(`^(T11|T19|T25|B43) `)
	})
}
