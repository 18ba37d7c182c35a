package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

func TestAnAgentStartsWhileOtherSoftwareCreatesAndDeletesLinks(t *testing.T) {
	env := testutils.Kernel(t)
	b := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Files: map[string]string{"x.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: x}}"},
		AgentFlags: []string{"--kube-proxy-replacement=full", "--conntrack-entries=8192"}}, lab.NodeSpecs(2)).Boxes[0]
	ctx, stop := context.WithCancel(t.Context())
	var churn errgroup.Group
	created := 0
	churn.Go(func() error {
		return b.Node().Do(func() (err error) {
			const alive = 20 // so that a list of links takes several messages
			veth := func(i int) *netlink.Veth {
				return &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: fmt.Sprint("a", i), Flags: net.FlagUp}, PeerName: fmt.Sprint("b", i)}
			}
			for ; ctx.Err() == nil && err == nil; created++ {
				address := &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(172, 30, byte(created), 1), Mask: net.CIDRMask(24, 32)}}
				err = errors.Join(netlink.LinkAdd(veth(created)), netlink.AddrAdd(veth(created), address))
				if created >= alive {
					err = errors.Join(err, netlink.LinkDel(veth(created-alive)))
				}
			}
			return err
		})
	})
	defer func() {
		stop()
		assert.NoError(t, churn.Wait())
		t.Logf("%d veths came and went", created)
	}()
	for range testmode.Size(12, 100) {
		require.NoError(t, b.StopAgent())
		restart(t, b)
	}
}
