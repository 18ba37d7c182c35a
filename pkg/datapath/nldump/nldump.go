package nldump

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	timeout  = 10 * time.Second
	maxPause = 20 * time.Millisecond
)

// Retry repeats a dump until no change interrupts it.
func Retry[T any](dump func() ([]T, error)) ([]T, error) {
	for begin := time.Now(); ; time.Sleep(rand.N(maxPause)) {
		list, err := dump()
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			return list, err
		}
		if time.Since(begin) > timeout {
			return nil, fmt.Errorf("the list has kept changing for %s (%w); see the changes with: ip monitor", timeout, err)
		}
	}
}

// IsLinkGone reports whether a call has failed because its link does not exist.
func IsLinkGone(err error) bool {
	return errors.As(err, &netlink.LinkNotFoundError{}) || errors.Is(err, unix.ENODEV)
}

// Links lists all links.
func Links() ([]netlink.Link, error) { return Retry(netlink.LinkList) }

// Addrs lists the addresses of a link, or of all links if it is nil.
func Addrs(link netlink.Link, family int) ([]netlink.Addr, error) {
	return Retry(func() ([]netlink.Addr, error) { return netlink.AddrList(link, family) })
}

// Routes lists the routes of the main table by a link, or by all links if it is nil.
func Routes(link netlink.Link, family int) ([]netlink.Route, error) {
	return Retry(func() ([]netlink.Route, error) { return netlink.RouteList(link, family) })
}

// FilteredRoutes lists the routes that equal the filter in the fields of the mask.
func FilteredRoutes(family int, filter *netlink.Route, mask uint64) ([]netlink.Route, error) {
	return Retry(func() ([]netlink.Route, error) { return netlink.RouteListFiltered(family, filter, mask) })
}

// Rules lists the routing rules.
func Rules(family int) ([]netlink.Rule, error) {
	return Retry(func() ([]netlink.Rule, error) { return netlink.RuleList(family) })
}

// IPRules lists the routing rules of IPv4 and IPv6, each with its family. The kernel may lack IPv6.
func IPRules() (all []netlink.Rule, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, err := Rules(family)
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
			return nil, fmt.Errorf("list the routing rules: %w", err)
		}
		for _, r := range rules {
			r.Family = family
			all = append(all, r)
		}
	}
	return all, nil
}

// Neighbours lists the neighbours on a link, or on all links if the index is 0.
func Neighbours(ifindex, family int) ([]netlink.Neigh, error) {
	return Retry(func() ([]netlink.Neigh, error) { return netlink.NeighList(ifindex, family) })
}

// Qdiscs lists the qdiscs of a link, or of all links if it is nil.
func Qdiscs(link netlink.Link) ([]netlink.Qdisc, error) {
	return Retry(func() ([]netlink.Qdisc, error) { return netlink.QdiscList(link) })
}

// Filters lists the tc filters below a parent.
func Filters(link netlink.Link, parent uint32) ([]netlink.Filter, error) {
	return Retry(func() ([]netlink.Filter, error) { return netlink.FilterList(link, parent) })
}
