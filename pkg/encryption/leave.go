package encryption

import (
	"errors"
	"os"
	"time"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/health"
)

// silence is the time without a packet after which no node uses a device. It spans two keepalives.
const silence = time.Minute

// leaving is the progress of a node whose encryption was switched off.
type leaving struct {
	received  int64 // bytes, on all devices
	lastHeard time.Time
}

func (m *Manager) hasLeft() bool {
	select {
	case <-m.left:
		return true
	default:
		return false
	}
}

// Leave replaces Reconcile if the mode is off. This node sends in plaintext from now on. The others
// do so only when they have read its record, or are off themselves, so the devices go on receiving
// until they fall silent.
func (m *Manager) Leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hasLeft() {
		return
	}

	err := m.drain()
	m.status.Store(&Status{Mode: m.Mode, Leaving: !m.hasLeft()})
	warning := health.Warning{Text: "encryption is off, but cannot be removed: " + errorText(err), Next: nextRetry}
	m.warnings.Replace(codeDevice, warnIf(err != nil, warning)...)
}

func (m *Manager) drain() error {
	if err := m.table().Clear(); err != nil {
		return err
	}
	m.store.setOwn(record{Version: formatVersion, Mode: Off, Keys: m.keys.public()})

	var received int64
	var devices []int
	for slot := range wireguard.Slots {
		d, _ := wireguard.Find(slot) // one that cannot be read is out of reach; a later start need not look again
		if !d.InUse() {
			continue
		}

		quiet := map[wireguard.PublicKey]wireguard.Peer{}
		for key, s := range d.Sessions() {
			received += s.Received
			s.Keepalive = 0
			quiet[key] = s.Peer
		}
		if _, err := d.SetPeers(quiet); err != nil {
			return err
		}
		devices = append(devices, slot)
	}

	if l := &m.leaving; l.lastHeard.IsZero() || received != l.received {
		l.received = received
		l.lastHeard = time.Now()
	}
	if time.Since(m.leaving.lastHeard) < min(silence, m.Grace) {
		return nil
	}

	var err error
	for _, slot := range devices {
		err = errors.Join(err, wireguard.Remove(slot))
	}
	if err == nil {
		err = os.RemoveAll(m.dir())
	}
	if err != nil {
		return err
	}

	m.keys = nil
	m.store.setOwn(record{Version: formatVersion, Mode: Off})
	m.log.Info("Removed the WireGuard devices and keys, which no node uses any more")
	close(m.left)
	return nil
}

// Installed names what Remove would remove.
func Installed(s Settings) ([]string, error) { return wireguard.Installed(s.table()) }

// Remove undoes at once all that a Manager has changed in the kernel.
func Remove(s Settings) error {
	found, err := Installed(s)
	if len(found) == 0 && !s.Active() { // the table may be that of another setting
		return err
	}

	for slot := range wireguard.Slots {
		if d, _ := wireguard.Find(slot); d.InUse() {
			err = errors.Join(err, wireguard.Remove(slot))
		}
	}
	return errors.Join(err, s.table().Clear())
}
