package regenerator

import (
	"errors"
	"sync"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
)

// hold returns the lock that a build or a repair holds while it changes the
// kernel objects of an endpoint.
func (r *Regenerator) hold(e *endpoint.Endpoint) *sync.Mutex { return &r.holds[int(e.ID)%len(r.holds)] }

// IfIdle calls f while no build can run, so that the row describes the kernel. It returns
// false if a build is running. It does nothing for an endpoint that is being deleted.
func (r *Regenerator) IfIdle(e *endpoint.Endpoint, f func(*endpoint.Row)) (done bool) {
	if !r.hold(e).TryLock() {
		return !e.Row().State.Alive()
	}
	defer r.hold(e).Unlock()
	if row := e.Row(); row.State.Alive() {
		f(row)
	}
	return true
}

// Repair has the result of Configure and Connect, but writes only differences, and notes them.
// The programs must be attached.
func (c Links) Repair(r *endpoint.Row, notes *upkeep.Result) error {
	host, err := link.ByIndex(r.IfIndex)
	if err != nil {
		return err
	}
	for _, part := range []struct {
		right   bool
		was     string
		restore func() error
	}{
		{host.MAC == r.NodeMAC, "had another MAC address", func() error { return link.SetMAC(r.IfIndex, r.NodeMAC) }},
		{host.Mark.Endpoint == r.ID, "had lost its alias", func() error { return mark(host, r) }},
		{host.NoARP, "had ARP switched on", func() error { return link.SetSilent(r.IfIndex) }},
		{host.Up, "was down", func() error { return c.raise(r) }},
	} {
		if part.right {
			continue
		}
		if err := part.restore(); err != nil {
			return err
		}
		notes.Note(upkeep.Link, "the link of %s %s", r.Who(), part.was)
	}
	changes, err := sysctl.RepairVeth(host.Name, r.IPv4.IsValid(), r.IPv6.IsValid())
	notes.NoteSettings(changes)
	for _, a := range r.Addrs() {
		if missing, failure := c.Routes.Repair(a, r.IfIndex); failure != nil {
			err = errors.Join(err, failure)
		} else if missing && host.Up {
			notes.Note(upkeep.Route, "the route to %s of %s was removed or changed", a, r.Who())
		}
	}
	return err
}

// raise sets a link up again. Its programs may have been removed together with the change that
// set it down, after the caller has verified them.
func (c Links) raise(r *endpoint.Row) error {
	if a, err := attach.Query(r.IfIndex); err != nil || a.From == 0 || a.To == 0 {
		return errors.Join(errors.New("it is kept down, because its programs are missing"), err)
	}
	return errors.Join(c.configure(r), link.SetUp(r.IfIndex))
}
