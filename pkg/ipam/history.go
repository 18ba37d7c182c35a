package ipam

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// HistoryFileName is the name of the address history inside Config.DataDir.
const HistoryFileName = "address-history.json"

const (
	historyVersion = 1
	maxFreeEntries = 1024 // bounds the history of a large pool
)

// use is the last use of an address. Pod and UID are empty if no pod can ask for it again.
type use struct {
	Addr netip.Addr `json:"ip"`
	Pod  string     `json:"pod,omitempty"`
	UID  string     `json:"uid,omitempty"`
}

// history is the part of the IPAM that outlives a reboot. IPAM.mu guards uses and dirty.
type history struct {
	path    string // empty: it is not stored
	uses    []use  // the free addresses among them are in the order in which they were freed
	dirty   bool
	changed chan struct{}
}

// historyFile is the stored form of the history.
type historyFile struct {
	Version int                   `json:"version"`
	Next    map[string]nextRecord `json:"next"`
	Uses    []use                 `json:"addresses"` // longest free first, then the leased ones
}

// touch moves an address to the end of the history and returns its entry. m.mu is held.
func (m *IPAM) touch(a netip.Addr) *use {
	h := &m.history
	last := use{Addr: a}
	i := slices.IndexFunc(h.uses, func(u use) bool { return u.Addr == a })
	if i >= 0 {
		last = h.uses[i]
	} else if len(h.uses) >= maxFreeEntries+len(m.byAddr) {
		i = slices.IndexFunc(h.uses, func(u use) bool { return m.byAddr[u.Addr] == nil })
	}
	if i >= 0 {
		h.uses = slices.Delete(h.uses, i, i+1)
	}

	h.uses = append(h.uses, last)
	h.dirty = true
	wait.Signal(h.changed)
	return &h.uses[len(h.uses)-1]
}

// RecordPod notes the pod of leased addresses, so that it gets them back in its next sandbox.
// Allocate does so itself; call it for restored endpoints.
func (m *IPAM) RecordPod(pod, uid string, addrs ...netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range addrs {
		if !slices.ContainsFunc(m.history.uses, func(u use) bool { return u.Addr == a && u.UID == uid }) {
			m.recordPod(pod, uid, a)
		}
	}
}

// recordPod leaves a pod one address of each family, so that the history cannot fill a pool. m.mu is held.
func (m *IPAM) recordPod(pod, uid string, addrs ...netip.Addr) {
	if uid == "" {
		pod = "" // the next container with this name may have other labels
	}
	for _, a := range addrs {
		for i, u := range m.history.uses {
			if u.Pod == pod && u.Addr.Is6() == a.Is6() {
				m.history.uses[i] = use{Addr: u.Addr}
			}
		}
		*m.touch(a) = use{a, pod, uid}
	}
}

// rest makes a free address the last that its pool hands out. It returns false if the address
// is leased or in no pool. m.mu is held.
func (m *IPAM) rest(a netip.Addr) bool {
	p := m.pools[m.poolOf(a)]
	return p != nil && m.byAddr[a] == nil && p.of(a.Is6()).TakeAddr(a, "") == nil && p.of(a.Is6()).Free(a)
}

// loadHistory reads the history into an IPAM without leases.
func (m *IPAM) loadHistory() {
	var f historyFile
	damage := atomicfile.Load(m.history.path, func(data []byte) error {
		if err := json.Unmarshal(data, &f); err != nil || f.Version == historyVersion {
			return err
		}
		return fmt.Errorf("version %d is not known; this program reads version %d", f.Version, historyVersion)
	})
	if damage != nil {
		m.log.Warn("The history of addresses is lost; only Pod objects keep addresses from early reuse", "error", damage)
		return
	}

	m.setCursors(f.Next)
	m.history.uses = slices.DeleteFunc(f.Uses, func(u use) bool { return !m.rest(u.Addr) })
}

// saveHistory writes the history if it has changed. It holds no lock while it waits for the disk.
func (m *IPAM) saveHistory() {
	f, changed := m.takeHistory()
	if !changed {
		return
	}

	data, err := json.Marshal(f)
	if err == nil {
		err = atomicfile.WriteSync(m.history.path, data, 0o600)
	}
	if err != nil {
		m.log.Warn("Cannot store the history of addresses; free space in or repair the data directory", "error", err)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.history.dirty = true
	}
}

func (m *IPAM) takeHistory() (f historyFile, changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.history.dirty || m.history.path == "" {
		return f, false
	}
	m.history.dirty = false

	f = historyFile{historyVersion, m.cursors(), make([]use, 0, len(m.history.uses))}
	for _, leased := range []bool{false, true} { // a reboot frees the leased ones
		for _, u := range m.history.uses {
			if (m.byAddr[u.Addr] != nil) == leased {
				f.Uses = append(f.Uses, u)
			}
		}
	}
	return f, true
}
