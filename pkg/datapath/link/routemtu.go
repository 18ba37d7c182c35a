package link

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// LowerRouteMTU limits the default routes of a running pod, whose namespace is at the path. index
// is that of the pod's end; 0: not known. Its sockets follow at their next packet.
func LowerRouteMTU(ctx context.Context, path string, index, mtu int) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0) // a pipe would block
	if err != nil {
		return fmt.Errorf("open %q: %w", path, err)
	}

	err = inNamespace(ctx, fd, func() error {
		routes, err := nldump.Routes(nil, netlink.FAMILY_ALL)
		if err != nil {
			return fmt.Errorf("list the pod's routes: %w", err)
		}

		for _, r := range routes {
			viaGateway := r.Gw.Equal(Gateway4().AsSlice()) || r.Gw.Equal(Gateway6().AsSlice())
			ours := isDefault(r) && viaGateway && (index == 0 || r.LinkIndex == index)
			lowEnough := r.MTU != 0 && r.MTU <= mtu
			if !ours || lowEnough {
				continue
			}

			r.MTU = mtu
			r.Flags = int(netlink.FLAG_ONLINK)
			if err := netlink.RouteReplace(&r); err != nil {
				return fmt.Errorf("change the default route via %s: %w", r.Gw, err)
			}
		}
		return nil
	})
	return errors.Join(err, unix.Close(fd))
}
