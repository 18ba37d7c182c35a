package announce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
)

// claim is the part of one Service in an address.
type claim struct {
	loadbalancer.Announcement
	plan *loadbalancer.Service
}

// Announcer keeps the routes of one table. It is safe for concurrent use.
type Announcer struct {
	table route.Table
	log   *slog.Logger

	mu               sync.Mutex
	started, planned bool // the kernel is left alone until both are true
	node             Node
	claims           map[netip.Addr][]claim
	routes           map[netip.Addr]bool // in the table; nil: it was not read yet
}

// Node is the state that concerns all addresses.
type Node struct {
	Excluded    string // why load balancers must avoid the node; empty: they may use it
	ObjectsLost bool   // the plans may lack Services and backends of files
}

// New returns an Announcer that changes nothing before Start and the first Update.
func New(table route.Table, log *slog.Logger) *Announcer {
	return &Announcer{table: table, log: log, claims: map[netip.Addr][]claim{}}
}

// Start says that the node's devices are ready for outside clients.
func (a *Announcer) Start() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.started = true
	a.logFailure(a.syncAll(&upkeep.Result{}))
}

// Update takes plans whose frontends were just written. The first call must have all plans.
func (a *Announcer) Update(changes []loadbalancer.Change, node Node) {
	a.mu.Lock()
	defer a.mu.Unlock()

	var changed []netip.Addr
	for _, c := range changes {
		changed = append(changed, a.replaceClaims(c)...)
	}

	all := !a.planned || node != a.node
	a.planned = true
	a.node = node
	if all {
		a.logFailure(a.syncAll(&upkeep.Result{}))
	} else if a.routes != nil {
		a.logFailure(a.sync(changed))
	}
}

// Repair reverts the changes of other programs and repeats failed writes; it is a step of pkg/datapath/upkeep.
func (a *Announcer) Repair(_ context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.syncAll(r)
}

// Withheld says why an address has no route; empty: it has one.
func (a *Announcer) Withheld(addr netip.Addr) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.routes[addr] {
		return ""
	}
	return cmp.Or(a.objection(addr), "its route is not written yet; see weir status")
}

// Explainer returns Withheld, or nil if there is no table.
func (a *Announcer) Explainer() func(netip.Addr) string {
	if a.table == 0 {
		return nil
	}
	return a.Withheld
}

func (a *Announcer) logFailure(err error) {
	if err != nil {
		a.log.Warn("The announced addresses are out of date; the next check tries again", "error", err)
	}
}

// replaceClaims returns the addresses of both plans.
func (a *Announcer) replaceClaims(change loadbalancer.Change) (addrs []netip.Addr) {
	var none loadbalancer.Service
	for _, old := range cmp.Or(change.Old, &none).Announcements {
		a.claims[old.Addr] = slices.DeleteFunc(a.claims[old.Addr], func(c claim) bool { return c.plan == change.Old })
		if len(a.claims[old.Addr]) == 0 {
			delete(a.claims, old.Addr)
		}
		addrs = append(addrs, old.Addr)
	}

	for _, now := range cmp.Or(change.New, &none).Announcements {
		a.claims[now.Addr] = append(a.claims[now.Addr], claim{now, change.New})
		addrs = append(addrs, now.Addr)
	}
	return addrs
}

// objection says why an address must have no route; empty: it must have one.
func (a *Announcer) objection(addr netip.Addr) string {
	claims := a.claims[addr]
	switch {
	case a.node.Excluded != "":
		return a.node.Excluded
	case a.node.ObjectsLost && a.routes[addr] && !slices.ContainsFunc(claims, func(c claim) bool { return c.plan.FromAPIServer }):
		return "" // its frontends stay too
	case len(claims) == 0:
		return "no Service has it"
	}

	reason := claims[0].Withheld
	for _, c := range claims {
		switch {
		case c.Veto:
			return c.Withheld
		case c.Unwritten && !a.routes[addr]: // a route stays, because a map is usually full on all nodes at once
			return "a frontend of Service " + c.plan.Key() + " is not written to the kernel"
		case c.Withheld == "":
			reason = ""
		}
	}
	return reason
}

// sync adds or removes the routes of some addresses, and returns the first error.
func (a *Announcer) sync(addrs []netip.Addr) (err error) {
	for _, addr := range addrs {
		err = cmp.Or(err, a.syncOne(addr))
	}
	return err
}

func (a *Announcer) syncOne(addr netip.Addr) error {
	r := route.Blackhole{Table: a.table, Addr: addr}
	switch reason := a.objection(addr); {
	case reason == "" && !a.routes[addr]:
		if err := r.Add(); err != nil {
			return err
		}
		a.routes[addr] = true
		a.log.Info("Announcing a load balancer address", "address", addr)
	case reason != "" && a.routes[addr]:
		if err := r.Remove(); err != nil {
			return err
		}
		delete(a.routes, addr)
		a.log.Info("Withdrawing a load balancer address", "address", addr, "reason", reason)
	}
	return nil
}

// syncAll reads the kernel's routes and corrects them.
func (a *Announcer) syncAll(result *upkeep.Result) error {
	if !a.started || !a.planned {
		return nil
	}

	found, err := route.Blackholes()
	if err != nil {
		return err
	}
	inUse, err := a.table.HasRule()
	if err != nil {
		return err
	}
	if inUse {
		a.routes = nil
		err := fmt.Errorf("a routing rule uses table %d, so its routes would drop packets; choose another announce-table", a.table)
		return errors.Join(err, remove(found))
	}

	routes := map[netip.Addr]bool{}
	var elsewhere []route.Blackhole
	for _, r := range found {
		if r.Table == a.table {
			routes[r.Addr] = true
		} else {
			elsewhere = append(elsewhere, r)
		}
	}
	if a.routes != nil && !maps.Equal(routes, a.routes) {
		result.Note(upkeep.Route, "the routes to announced addresses in table %d were changed", a.table)
	}

	a.routes = routes
	result.Entries = len(found)
	err = a.sync(slices.AppendSeq(slices.Collect(maps.Keys(routes)), maps.Keys(a.claims)))
	return errors.Join(err, remove(elsewhere)) // last, so that a daemon that reads both tables sees no gap
}

// WithdrawAll removes the routes that any agent has left, whatever its table was.
func WithdrawAll() error {
	found, err := route.Blackholes()
	return errors.Join(err, remove(found))
}

func remove(routes []route.Blackhole) (err error) {
	for _, r := range routes {
		err = cmp.Or(err, r.Remove())
	}
	return err
}
