package encryption

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// WireGuard announces no handshake. So for a while after each change, the devices are read often.
const (
	pollEvery = 200 * time.Millisecond
	pollFor   = 12 * time.Second // two lost handshakes
)

// Manager keeps the encryption of a node. It is safe for concurrent use.
type Manager struct {
	Settings
	log      *slog.Logger
	warnings *health.Registry
	store    *store
	due      chan struct{} // Reconcile has work
	left     chan struct{} // closes when a node whose encryption is off has removed it
	status   atomic.Pointer[Status]

	mu        sync.Mutex
	keys      keyring
	directory directory // nil: neither the disk nor the store has told it
	saved     bool      // the disk has the directory
	rotation  rotation
	answers   answers
	firstSeen [wireguard.Slots]firstSeen
	applied   *applied // nil: the last pass has failed, or the keys have changed
	poll      *time.Timer
	pollUntil time.Time
	leaving   leaving
}

// applied is what the last pass has written. A difference from it comes from another program.
type applied struct {
	devices [wireguard.Slots]wireguard.Config
	peers   [wireguard.Slots]map[wireguard.PublicKey]wireguard.Peer
	routes  wireguard.Routes
}

// New reads the keys, and changes nothing. The exchange may be nil if the mode is off.
func New(s Settings, e Exchange, log *slog.Logger, warnings *health.Registry) *Manager {
	m := &Manager{
		Settings: s,
		log:      log,
		warnings: warnings,
		store:    newStore(e, s.Node),
		due:      make(chan struct{}, 1),
		left:     make(chan struct{}),
	}
	m.poll = time.AfterFunc(pollEvery, m.wake)
	m.status.Store(&Status{Mode: s.Mode})

	// An agent that has never got a key leaves only rules. A kernel that cannot list them has none.
	if left, _ := Installed(s); !s.Active() && len(left) == 0 {
		close(m.left)
		return m
	}

	var damage [2]*atomicfile.Damage
	m.keys, damage[0] = loadKeyring(s)
	m.directory, damage[1] = loadDirectory(s)
	if s.Mode.On() && m.keys == nil && m.directory != nil && damage[0] == nil {
		log.Warn("This node has lost its private key, and gets a new one", "file", filepath.Join(s.dir(), keysFile))
	}
	for _, d := range damage {
		if d != nil {
			log.Warn("A file of encryption is damaged, and is made anew", "error", d)
		}
	}
	return m
}

// Run exchanges records with the other nodes, and calls reconcile when Reconcile has work. It
// returns when ctx ends, or when nothing is left of an encryption that is off.
func (m *Manager) Run(ctx context.Context, reconcile func()) {
	if m.hasLeft() {
		return
	}

	ctx, stop := context.WithCancel(ctx)
	var exchanging sync.WaitGroup
	defer exchanging.Wait()
	defer stop()
	if m.store.exchange != nil {
		exchanging.Go(func() { m.store.run(ctx, m.wake) })
	}

	for {
		select {
		case <-ctx.Done():
			return
		case <-m.left:
			wait.Sleep(ctx, publishTimeout) // for the last record
			return
		case <-m.due:
			reconcile()
		}
	}
}

func (m *Manager) wake() { wait.Signal(m.due) }

// Reconcile makes keys, devices and routes fit the network. A failure opens no path,
// and becomes a warning. Repairs are added to r. The mode must be on.
func (m *Manager) Reconcile(network Network, r *upkeep.Result) {
	m.mu.Lock()
	defer m.mu.Unlock()

	published, storeErr := m.store.view()
	s := snapshot{Settings: m.Settings, addresses: network.Addresses, nodes: m.directory.nameLost(network.Nodes), now: time.Now()}
	err := m.readRecords(&s, withPeerRecords(published, network.Nodes))
	paths, failed := m.apply(&s, network, r)
	if err = errors.Join(err, failed); err != nil {
		m.applied = nil
	}

	if paths != nil {
		m.store.setOwn(record{
			Version: formatVersion,
			Mode:    m.Mode,
			Port:    m.Port,
			Keys:    m.keys.public(),
			Moved:   oldestInUse(m.keys, paths),
		})
		own, _ := parseRecord(published[m.Node]) // a damaged one has no key
		announced := storeErr == nil && own.newest() == m.keys.newest()
		if m.keys.rotating() && m.rotation.advance(s, paths, announced) && failed == nil {
			err = errors.Join(err, m.retireFormerKey())
		}
	}

	pending := m.keys.rotating() || slices.ContainsFunc(paths, func(p path) bool { return p.state != types.PathEncrypted })
	lingering := !m.rotation.moved.IsZero() && err == nil
	if (pending && s.now.Before(m.pollUntil)) || lingering {
		m.poll.Reset(pollEvery)
	}

	m.answers = m.answers.markSilent(s, paths)
	m.report(s, network, paths, err, storeErr)
}

// readRecords updates the directory, and follows the generation of the cluster. The first key waits
// for the store, which knows that generation.
func (m *Manager) readRecords(s *snapshot, published map[string]string) (err error) {
	if published != nil || m.directory != nil {
		var next directory
		next, s.refused = m.directory.update(s.nodes, published, m.keys.public(), m.Grace, s.now)
		if !m.saved || !maps.EqualFunc(next, m.directory, entry.equal) {
			err = next.save(m.Settings)
			m.saved = err == nil
		}
		m.directory = next
	}

	if g := max(m.directory.newest(), 1); g > m.keys.newest() && published != nil {
		err = errors.Join(err, m.addKey(g))
	}

	s.keys = m.keys
	s.directory = m.directory
	return err
}

// apply writes devices, peers and routes, in this order. It returns nil paths if it has kept those of the kernel.
func (m *Manager) apply(s *snapshot, network Network, r *upkeep.Result) (paths []path, err error) {
	was, now := m.applied, &applied{}
	added, err := m.table().EnsureRules()
	if added && was != nil {
		r.Note(upkeep.Route, "the routing rule for encryption was removed")
	}

	var unread error
	s.routes, unread = m.table().Routes()
	if unread != nil {
		return nil, errors.Join(err, unread)
	}

	if s.directory == nil || len(s.keys) == 0 { // the peers of the last agent may still work
		now.routes = s.closingRoutes()
		maps.Copy(now.routes, s.routes)
		_, failed := m.table().SetRoutes(s.routes, now.routes)
		return nil, errors.Join(err, failed)
	}

	for _, k := range s.keys {
		err = errors.Join(err, m.applyDevice(s, k, network, now, r))
	}

	paths, now.routes = s.plan()
	for to, index := range s.routes {
		if err != nil && now.routes[to] == wireguard.Unreachable && !slices.Contains(s.indexes[:], index) {
			now.routes[to] = index // a device that cannot be read may still work
		}
	}

	changed, failed := m.table().SetRoutes(s.routes, now.routes)
	if changed && was != nil && maps.Equal(was.routes, now.routes) {
		r.Note(upkeep.Route, "a route of encryption was removed or changed in table %d", m.Table)
	}

	if !s.keys.rotating() && failed == nil {
		failed = wireguard.Remove((s.keys.newest() + 1).slot())
	}

	m.applied = now
	return paths, errors.Join(err, failed)
}

// applyDevice fills in the slot of a key, in s and in now.
func (m *Manager) applyDevice(s *snapshot, k privateKey, network Network, now *applied, r *upkeep.Result) error {
	slot := k.generation.slot()
	was := m.applied
	cfg := wireguard.Config{Key: k.key, Port: m.port(k.generation), MTU: network.MTU}
	if len(network.Addresses) > 0 && network.Addresses[0].Is4() {
		cfg.Address = network.Addresses[0]
	}

	d, changed, err := wireguard.Ensure(slot, cfg)
	if err == nil {
		err = acceptPackets(d.Name())
	}
	if err != nil {
		return err
	}
	if changed && was != nil && was.devices[slot] == cfg {
		r.Note(upkeep.Link, "the device %s was removed or changed", wireguard.Name(slot))
	}

	before := d.Sessions()
	s.indexes[slot] = d.Index()
	s.sessions[slot] = before

	peers := s.peers(k.generation)
	staggered := maps.Clone(peers) // the end of a head start is no change of the plan
	m.firstSeen[slot] = m.firstSeen[slot].staggerHandshakes(*s, k, staggered)
	written, err := d.SetPeers(staggered)
	if written > 0 {
		m.log.Debug("Wrote WireGuard peers", "device", wireguard.Name(slot), "written", written, "peers", len(peers))
		m.pollUntil = s.now.Add(pollFor)
	}

	if !changed && was != nil && reflect.DeepEqual(was.peers[slot], peers) && !samePeers(before, peers) {
		r.Note(upkeep.Link, "a peer of the device %s was removed or changed", wireguard.Name(slot))
	}

	now.devices[slot] = cfg
	now.peers[slot] = peers
	return err
}

// acceptPackets switches IPv6 on and makes the reverse path filter loose, because only marked packets
// have a route through the device. A change is no drift: udev sets its own values on each new link.
func acceptPackets(device string) error {
	_, err := sysctl.RepairVeth(device, false, true)
	return errors.Join(err, sysctl.Set([]sysctl.Setting{{Name: "net/ipv4/conf/" + device + "/rp_filter", Value: "2"}}))
}

// samePeers ignores the endpoints, which WireGuard changes by itself.
func samePeers(have map[wireguard.PublicKey]wireguard.Session, wanted map[wireguard.PublicKey]wireguard.Peer) bool {
	return maps.EqualFunc(have, wanted, func(s wireguard.Session, p wireguard.Peer) bool {
		return slices.Equal(s.Addresses, p.Addresses)
	})
}
