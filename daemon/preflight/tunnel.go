package preflight

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirnet/weir/pkg/datapath/tunnel"
)

func (n Node) tunnel(_ context.Context, r *Result) error {
	r.Seen = fmt.Sprintf("the kernel has VXLAN, and no other device has the UDP port %d", n.TunnelPort)
	if other, found := tunnel.OtherDevice(int(n.TunnelPort)); found && other.OfPlugin() {
		r.warn(other.Error(), "with cni-exclusive, the agent removes it once that plugin has no pod on this node")
	} else if found {
		r.fail(other.Error(), "ip -d link show type vxlan")
	}

	var err error
	failed := inNewNetns(func() { _, _, err = tunnel.Ensure(n.TunnelPort) })
	if errors.Is(err, tunnel.ErrNoVXLAN) {
		r.fail(err.Error(), "modprobe vxlan")
		return failed
	}
	return errors.Join(err, failed)
}
