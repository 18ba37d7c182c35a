package ipam

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// FileName is the name of the leases inside Config.StateDir.
const FileName = "leases.json"

// formatVersion of the file. A file with a greater version is not read.
const formatVersion = 1

// file is leases.json. IPAM.mu guards it.
type file struct {
	path  string
	boot  string                     // id of this boot; empty: leases outlive the boot
	extra map[string]json.RawMessage // members that this version does not know
	write func(path string, data []byte) error

	texts []leaseText // of the last write, by owner
	data  []byte      // of the last write; the next one uses its memory
}

// leaseText is a lease with its JSON.
type leaseText struct {
	Lease
	json []byte
}

// replace writes the file; see doc.go for why it does not sync.
func replace(path string, data []byte) error { return atomicfile.Write(path, data, 0o600) }

type leaseRecord struct {
	ID        string     `json:"id"`
	Owner     string     `json:"owner"`
	Pod       string     `json:"pod,omitempty"`
	Pool      string     `json:"pool"`
	IPv4      netip.Addr `json:"ipv4"`
	IPv6      netip.Addr `json:"ipv6"`
	Expires   time.Time  `json:"expires,omitzero"`
	Confirmed bool       `json:"confirmed,omitzero"`
}

// nextRecord is the address at which the search for free addresses of a pool continues.
type nextRecord struct {
	IPv4 netip.Addr `json:"ipv4"`
	IPv6 netip.Addr `json:"ipv6"`
}

func (m *IPAM) cursors() map[string]nextRecord {
	next := map[string]nextRecord{}
	for name, p := range m.pools {
		var n nextRecord
		if p.v4 != nil {
			n.IPv4 = p.v4.Next()
		}
		if p.v6 != nil {
			n.IPv6 = p.v6.Next()
		}
		next[name] = n
	}
	return next
}

func (m *IPAM) setCursors(next map[string]nextRecord) {
	for name, n := range next {
		if p := m.pools[name]; p != nil && p.v4 != nil {
			p.v4.SetNext(n.IPv4)
		}
		if p := m.pools[name]; p != nil && p.v6 != nil {
			p.v6.SetNext(n.IPv6)
		}
	}
}

// save writes all leases. m.mu is held.
func (m *IPAM) save() error {
	if m.file == nil {
		return nil
	}
	data, err := m.file.encode(m.byOwner, m.cursors())
	if err != nil {
		return fmt.Errorf("encode %s: %w", m.file.path, err)
	}
	err = m.file.write(m.file.path, data)
	if m.unsaved = err != nil; err != nil {
		return fmt.Errorf("write %s: %w; free space or repair the state directory", m.file.path, err)
	}
	return nil
}

// encode returns the content of the file, which is valid until the next call. It encodes
// only the leases that have changed, because every ADD writes the file twice.
func (f *file) encode(byOwner map[string]*Lease, next map[string]nextRecord) ([]byte, error) {
	f.texts = slices.DeleteFunc(f.texts, func(t leaseText) bool { l := byOwner[t.Owner]; return l == nil || *l != t.Lease })
	for owner, l := range byOwner {
		i, found := sort.Find(len(f.texts), func(i int) int { return strings.Compare(owner, f.texts[i].Owner) })
		if found {
			continue
		}
		text, err := json.Marshal(leaseRecord{l.ID, l.Owner, l.Pod, l.Pool, l.IPv4, l.IPv6, l.Expires, l.Confirmed})
		if err != nil {
			return nil, err
		}
		f.texts = slices.Insert(f.texts, i, leaseText{*l, text})
	}
	others := map[string]any{"version": formatVersion, "boot-id": f.boot, "next": next}
	for name, raw := range f.extra {
		others[name] = raw
	}
	head, err := json.Marshal(others)
	if err != nil {
		return nil, err
	}
	// The texts are joined here, because encoding/json would check each of them again.
	f.data = fmt.Appendf(f.data[:0], `%s,"leases":[`, bytes.TrimSuffix(head, []byte("}")))
	for i := range f.texts {
		if i > 0 {
			f.data = append(f.data, ',')
		}
		f.data = append(f.data, f.texts[i].json...)
	}
	f.data = append(f.data, "]}"...)
	return f.data, nil
}

// contents is a decoded file.
type contents struct {
	leases []leaseRecord
	next   map[string]nextRecord
	extra  map[string]json.RawMessage
}

func decode(data []byte) (c contents, err error) {
	if err := json.Unmarshal(data, &c.extra); err != nil {
		return c, err
	}
	version := 1 // if the file names none
	for _, member := range []struct {
		name string
		into any
	}{{"version", &version}, {"next", &c.next}, {"leases", &c.leases}} {
		raw, ok := c.extra[member.name]
		if !ok && member.name == "version" {
			continue
		}
		if !ok {
			return c, fmt.Errorf("member %q is missing", member.name)
		}
		if err := json.Unmarshal(raw, member.into); err != nil {
			return c, fmt.Errorf("member %q: %w", member.name, err)
		}
		if version < 1 || version > formatVersion {
			return c, fmt.Errorf("version %d is not known; this program reads up to version %d", version, formatVersion)
		}
		delete(c.extra, member.name)
	}
	return c, nil
}

// load reads the file into an empty IPAM.
func (m *IPAM) load() error {
	path := m.file.path
	if err := atomicfile.Dir(filepath.Dir(path), 0o750); err != nil {
		return fmt.Errorf("state directory of leases: %w", err)
	}
	var c contents
	damage := atomicfile.Load(path, func(data []byte) (err error) {
		c, err = decode(data)
		return err
	})
	if damage != nil {
		m.log.Warn("The file of leases cannot be used; the restored endpoints lease their addresses again", "error", damage)
		return nil
	}
	m.file.extra = c.extra
	boot := ""
	if raw, ok := c.extra["boot-id"]; ok && json.Unmarshal(raw, &boot) == nil && boot != m.file.boot && boot != "" {
		c.leases = nil // their pods ended with that boot
	}
	delete(c.extra, "boot-id")
	for _, r := range c.leases {
		m.adopt(r)
	}
	m.setCursors(c.next)
	return nil
}

// adopt takes over a lease from the file. A lease whose address is in no pool any more is
// kept; a lease that contradicts another is left out.
func (m *IPAM) adopt(r leaseRecord) {
	l := &Lease{ID: r.ID, Owner: r.Owner, Pod: r.Pod, Pool: r.Pool, IPv4: r.IPv4, IPv6: r.IPv6, Expires: r.Expires, Confirmed: r.Confirmed}
	refuse := func(why string) {
		m.log.Warn("A lease in the file is ignored", "file", m.file.path, "owner", r.Owner, "addresses", join(l.Addrs()), "reason", why)
	}
	switch {
	case r.ID == "" || r.Owner == "" || len(l.Addrs()) == 0 || r.IPv4.IsValid() && !r.IPv4.Is4() || r.IPv6.IsValid() && !r.IPv6.Is6():
		refuse("it is incomplete")
		return
	case m.leases[r.ID] != nil || m.byOwner[r.Owner] != nil:
		refuse("the owner has another lease")
		return
	}
	for _, a := range l.Addrs() {
		if m.byAddr[a] != nil {
			refuse("the address is leased to " + m.byAddr[a].Owner)
			return
		}
	}
	for _, a := range l.Addrs() {
		if p := m.pools[r.Pool]; p == nil || p.of(a.Is6()) == nil || p.of(a.Is6()).TakeAddr(a, r.Owner) != nil {
			m.log.Warn("A lease is outside the configured pools; its owner keeps the address", "owner", r.Owner, "address", a.String(), "pool", r.Pool)
		}
	}
	m.gateways(l)
	m.insert(l)
}
