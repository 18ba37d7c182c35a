//go:build soak

package mesh

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/node/outside"
	"github.com/weirnet/weir/pkg/testutils"
)

// The nodes of a peer are outside addresses that lie behind the tunnel, as no others do.
func TestTheShortcutsOfOutsideTrafficReachAPeersNodes(t *testing.T) {
	flags := []string{"--outside-traffic=bypass", "--kube-proxy-replacement=full"}
	s := startShop(t, testutils.Kernel(t, needs()...), options{mode: tunnel, agentFlags: flags})
	s.joinAdmitsTheNamed(t)
	assert.NotContains(t, s.east.warnings()+s.west.warnings(), outside.Code, "the shortcuts are off")
}
