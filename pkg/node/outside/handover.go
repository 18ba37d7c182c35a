package outside

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/exitmap"
)

// endBypass hands the connections that bypass the stack over to netfilter. Otherwise it would masquerade
// a backend's next segment as a new connection, or a firewall would drop it. They go on bypassing until
// all are written, so an agent that is killed meanwhile loses none.
func (e *Exits) endBypass(s Settings) error {
	config, err := e.Maps.Config()
	if err != nil || config.Bypass == exitmap.BypassNone {
		return err
	}

	config.Bypass = exitmap.BypassOpen
	if _, err := e.Maps.SetConfig(config); err != nil {
		return err
	}
	ofClient := func(f ctmap.Flow) bool { return isOfOutsideClient(f, s.PodPrefixes) }
	if err := e.writeBypassed(ofClient, config.TCPTimeout/1000); err != nil {
		return fmt.Errorf("open connections still bypass the stack: %w; the kernel needs the modules nf_conntrack_netlink and nf_nat", err)
	}

	config.Bypass = exitmap.BypassNone
	_, err = e.Maps.SetConfig(config)
	return err
}

// HandOver writes into netfilter those open connections that bypass the stack and that wanted selects.
func (e *Exits) HandOver(wanted func(ctmap.Flow) bool) error {
	timeout, err := readNumber(tcpTimeoutSetting)
	if errors.Is(err, fs.ErrNotExist) { // without nf_conntrack, no rule asks for the state of a connection
		return nil
	}
	if err != nil {
		return err
	}
	return e.writeBypassed(wanted, milliseconds(timeout)/1000)
}

// writeBypassed gives each entry the rest of its flow's time, but at most maxTimeout seconds.
func (e *Exits) writeBypassed(wanted func(ctmap.Flow) bool, maxTimeout uint32) error {
	now := uint32(bpf.FlowTime() / time.Second)
	var entries []nfct.Entry
	for _, table := range e.Flows {
		err := table.Each(func(f ctmap.Flow) bool {
			if now < f.Expires && isBypassed(f) && wanted(f) {
				request := nfct.Tuple{Protocol: f.Protocol, From: f.Initiator, To: f.Responder}
				entries = append(entries, nfct.Entry{Original: request, Reply: request.Reversed(), Timeout: min(f.Expires-now, maxTimeout)})
			}
			return true
		})
		if err != nil {
			return err
		}
	}

	return nfct.With(func(netfilter nfct.Table) (first error) {
		for _, entry := range entries {
			first = cmp.Or(first, netfilter.Put(entry))
		}
		return first
	})
}

// isBypassed reports whether a flow is an open connection that netfilter has not seen.
func isBypassed(f ctmap.Flow) bool {
	closed := f.InitiatorClosing && f.ResponderClosing
	return f.Protocol == unix.IPPROTO_TCP && !f.Stack && f.Leg == ctmap.Direct && !closed
}

func isOfOutsideClient(f ctmap.Flow, podPrefixes []netip.Prefix) bool {
	return f.Outside && !slices.ContainsFunc(podPrefixes, func(p netip.Prefix) bool { return p.Contains(f.Initiator.Addr()) })
}
