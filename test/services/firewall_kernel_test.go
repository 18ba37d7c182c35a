package services

import (
	"strings"
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestAcceptForwardLetsClientsReachRemoteBackends(t *testing.T) {
	s := startSite(t, testutils.Kernel(t, tools...), "vxlan")
	box.Sh(s, s.n1.ns, "nft 'table inet fw { chain c { type filter hook forward priority 0; policy drop; }; }'")
	s.Boxes[0].Eventually("the firewall accepts the mark", func() bool {
		return strings.Contains(box.Sh(s, s.n1.ns, "nft list table inet fw"), "meta mark")
	})

	s.service("", s.far)
	s.await(s.allKinds(s.client), s.far, forwarded)
	s.service("", s.stranger)
	s.await(s.allKinds(s.client), s.stranger, s.n1.addrs)
}
