package follower

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of a Follower.
type Config struct {
	Node    string
	Cluster string // a label of every pod
	Tables  *tables.Tables
	// Devices returns the addresses of the node, by the names of their devices.
	Devices func() (map[string][]netip.Addr, error)
	Publish func(*standin.Set)
}

// Follower is for one goroutine, except for AddressesChanged.
type Follower struct {
	cfg   Config
	moved chan struct{}

	rows         *tables.Changes
	serviceRows  statedb.ChangeIterator[*workload.Service]
	moreRows     [3]<-chan struct{}
	moreServices <-chan struct{}

	services map[string]*service // those that serve DNS, by key
	cache    dnsCache
	claims   map[string][]standin.Claim // nil: they are out of date
}

// New returns a Follower that does nothing before Start.
func New(cfg Config) *Follower {
	return &Follower{cfg: cfg, moved: make(chan struct{}, 1), services: map[string]*service{}}
}

// AddressesChanged makes the Follower read the devices again. It does not block.
func (f *Follower) AddressesChanged() { wait.Signal(f.moved) }

// Start publishes the present frontends.
func (f *Follower) Start() (err error) {
	t := f.cfg.Tables
	f.rows, err = t.Changes()
	if err != nil {
		return err
	}

	txn := t.DB.WriteTxn(t.Services)
	f.serviceRows, err = t.Services.Changes(txn)
	txn.Commit()
	if err != nil {
		return fmt.Errorf("follow the table of Services: %w", err)
	}

	f.cache.devices, err = f.cfg.Devices()
	if err != nil {
		return err
	}
	f.update()
	return nil
}

// Run follows all changes until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	defer f.rows.Close()
	defer f.serviceRows.Close()

	for {
		var later <-chan time.Time
		if f.cache.lingers() {
			later = time.After(time.Second)
		}

		select {
		case <-ctx.Done():
			return
		case <-f.moved:
			f.readDevices()
		case <-later:
		case <-f.moreServices:
		case <-f.moreRows[0]:
		case <-f.moreRows[1]:
		case <-f.moreRows[2]:
		}
		f.update()
	}
}

func (f *Follower) readDevices() {
	devices, err := f.cfg.Devices()
	if err != nil { // pkg/node reads the same list, and reports the failure
		time.AfterFunc(time.Second, f.AddressesChanged)
		return
	}
	f.cache.devices = devices
	f.claims = nil
}

func (f *Follower) update() {
	txn := f.cfg.Tables.DB.ReadTxn()
	f.noteRows(txn)
	f.noteServices(txn)

	changed := f.claims == nil || f.cache.hasExpired()
	if changed {
		f.renewClaims()
	}

	for key, s := range f.services {
		if s.outdated {
			s.renew(f.claims[key], lookup{Config: &f.cfg, txn: txn})
			changed = true
		}
	}

	if changed {
		var all []*standin.Frontend
		for _, s := range f.services {
			all = append(all, s.frontends...)
		}
		f.cfg.Publish(standin.NewSet(all))
	}
}

// noteRows marks the Services whose backends may have other labels now.
func (f *Follower) noteRows(txn statedb.ReadTxn) {
	batch := f.rows.Next(txn)
	f.moreRows = batch.More

	for pod := range batch.Pods {
		f.outdate(func(s *service) bool { return s.dependsOn(pod) })
	}
	for namespace := range batch.Namespaces {
		f.outdate(func(s *service) bool { return s.Namespace == namespace.Name })
	}
	for node := range batch.Nodes {
		if node.APIServer {
			f.outdate(func(*service) bool { return true })
		}
	}
}

func (f *Follower) outdate(concerns func(*service) bool) {
	for _, s := range f.services {
		s.outdated = s.outdated || (len(s.frontends) > 0 && concerns(s))
	}
}

func (f *Follower) noteServices(txn statedb.ReadTxn) {
	changes, more := f.serviceRows.Next(txn)
	f.moreServices = more

	for change := range changes {
		row := change.Object
		known := f.services[row.Key()]
		switch matters := !change.Deleted && standin.ServesDNS(row); {
		case matters && known != nil:
			if !sameExceptSlices(*known.Service, *row) {
				f.claims = nil
			}
			known.Service = row
			known.outdated = len(known.frontends) > 0
		case matters:
			f.services[row.Key()] = &service{Service: row, outdated: true}
			f.claims = nil
		case known != nil:
			delete(f.services, row.Key())
			f.claims = nil
		}
	}
}

func sameExceptSlices(a, b workload.Service) bool {
	a.Slices, a.Addresses = b.Slices, b.Addresses
	return reflect.DeepEqual(a, b)
}

func (f *Follower) renewClaims() {
	var rows []*workload.Service
	for _, s := range f.services {
		rows = append(rows, s.Service)
	}

	node := standin.Node{DNSCache: f.cache.addresses(rows)}
	f.claims = node.Claims(rows)
	for key, s := range f.services {
		s.outdated = s.outdated || !slices.Equal(s.claims, f.claims[key])
	}
}
