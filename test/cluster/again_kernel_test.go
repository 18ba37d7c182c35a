package cluster

import (
	"testing"

	"github.com/weirnet/weir/test/box"
)

func TestT1T10T11T14T19T23WithStoresAndTunnel(t *testing.T) {
	box.WithStoresAndTunnel(t, func(t *testing.T) {
		t.Run("T1", TestT1APrefixMovesToAnotherNode)
		t.Run("T14", TestT14ANodeChangesItsAddressOrGoes)
		t.Run("Services", TestServicesOnThreeNodes)
	})
}
