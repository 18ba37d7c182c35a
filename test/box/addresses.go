package box

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// awaitLocalRoutes returns when the namespace accepts packets for its IPv6 addresses that skip duplicate
// detection. The kernel adds their routes in a work queue, which on a busy machine runs well after "ip" has ended.
func awaitLocalRoutes() error {
	return Poll(time.Minute, 5*time.Millisecond, checkLocalRoutes)
}

func checkLocalRoutes() error {
	links, linksErr := nldump.Links()
	addrs, addrsErr := nldump.Addrs(nil, netlink.FAMILY_V6)
	routes, routesErr := nldump.FilteredRoutes(netlink.FAMILY_V6, &netlink.Route{Table: unix.RT_TABLE_LOCAL}, netlink.RT_FILTER_TABLE)

	for _, a := range addrs {
		up := slices.ContainsFunc(links, func(l netlink.Link) bool {
			return l.Attrs().Index == a.LinkIndex && l.Attrs().Flags&net.FlagUp != 0
		})
		isItsRoute := func(r netlink.Route) bool { return r.Dst.IP.Equal(a.IP) }
		if up && a.Flags&unix.IFA_F_NODAD != 0 && !slices.ContainsFunc(routes, isItsRoute) {
			return errors.Join(fmt.Errorf("%s has no local route", a.IP), routesErr)
		}
	}
	return errors.Join(linksErr, addrsErr, routesErr)
}
