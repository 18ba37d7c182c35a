package owndrops

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/history"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// If there are more, the oldest one goes.
const (
	maxEntries = 512
	maxPackets = 16 // of one entry
)

// Pod is the one at whose link a packet was judged.
type Pod struct {
	Namespace, Name string
	Controller      string // Kind/name; empty: none
}

// Key stands for all replicas and runs of a workload.
type Key struct {
	Namespace string      `json:"namespace"`
	Workload  string      `json:"workload"` // Kind/name
	Reason    drop.Reason `json:"reason"`
	Ingress   bool        `json:"ingress,omitzero"`
	IPv6      bool        `json:"ipv6,omitzero"`
	Poses     bool        `json:"poses,omitzero"` // the foreign address is that of a node or of another pod
}

// Packet is the newest one with its address at the pod's end.
type Packet struct {
	Pod      string      `json:"pod"`
	Near     netip.Addr  `json:"near,omitzero"` // at the pod's end; zero if the frame was not read so far
	Far      netip.Addr  `json:"far,omitzero"`
	Protocol types.Proto `json:"protocol,omitzero"`
	Port     uint16      `json:"port,omitzero"` // of the destination
	Passed   time.Time   `json:"passed"`
}

// Entry has the packets of a key, the newest last. It has at least one.
type Entry struct {
	Key
	Packets []Packet  `json:"packets"`
	Dropped time.Time `json:"dropped,omitzero"` // when the last such packet was really dropped
}

func (e *Entry) passed() time.Time { return e.Packets[len(e.Packets)-1].Passed }

// Record is safe for concurrent use. Its exported fields must not be changed after its first use.
type Record struct {
	PodOf    func(endpoint uint16) (Pod, bool)
	IsMember func(netip.Addr) bool // a node or a known pod has the address
	Days     int                   // for which the history keeps a row; 0: nothing is written to the disk
	DataDir  string

	mu      sync.Mutex
	entries map[Key]*Entry
	unsaved bool
}

// Observe takes note of a flow of any type. It reports whether that is the drop of a kind of packet that has passed before.
func (r *Record) Observe(f *flow.Flow) (isCut bool) {
	if (f.Type != flow.Audit && f.Type != flow.Drop) || history.IsOfPolicy(f.Reason) || isHarmless(f) {
		return false
	}
	pod, isKnown := r.PodOf(f.Endpoint)
	if !isKnown {
		return false
	}
	key, packet := r.describe(pod, f)

	r.mu.Lock()
	defer r.mu.Unlock()
	if f.Type == flow.Audit {
		r.add(key, packet)
		return false
	}

	e := r.entries[key]
	if e != nil {
		r.unsaved = r.unsaved || e.Dropped.Before(e.passed())
		e.Dropped = f.Time
	}
	return e != nil
}

// isHarmless reports whether healthy pods meet such packets, and lose nothing with them.
func isHarmless(f *flow.Flow) bool {
	const (
		fin = 1 << 0
		rst = 1 << 2
		psh = 1 << 3
	)

	switch f.Reason {
	case drop.NoServiceBackend, drop.ICMPUnrelated: // no connection exists, with Weir or without
		return true
	case drop.ForbiddenICMP4, drop.ForbiddenICMP6: // redirects and solicitations of the node or of neighbours
		return f.Direction == policytypes.Ingress
	case drop.InvalidSource: // a pod that masquerades leaks the late segments of ended connections
		return f.Flags.Has(flow.Midstream) && f.TCPFlags&(fin|rst|psh) != psh
	}
	return false
}

func (r *Record) describe(pod Pod, f *flow.Flow) (Key, Packet) {
	key := Key{
		Namespace: pod.Namespace,
		Workload:  "Pod/" + pod.Name,
		Reason:    f.Reason,
		Ingress:   f.Direction == policytypes.Ingress,
		IPv6:      f.Source.Addr.Is6(),
	}
	if pod.Controller != "" {
		key.Workload = history.Owner(pod.Controller, f.Time)
	}

	packet := Packet{
		Pod:      pod.Name,
		Near:     f.Source.Addr,
		Far:      f.Destination.Addr,
		Protocol: f.Protocol,
		Passed:   f.Time,
	}
	if key.Ingress {
		packet.Near, packet.Far = packet.Far, packet.Near
	}
	if f.Protocol.HasPorts() {
		packet.Port = f.Destination.Port
	}

	key.Poses = key.IsOfForeignAddress() && packet.Near.IsValid() && r.IsMember(packet.Near)
	return key, packet
}

// IsOfForeignAddress reports whether the reason is that the address at the pod's end is not the pod's.
func (k Key) IsOfForeignAddress() bool {
	return k.Reason == drop.InvalidSource || k.Reason == drop.NotEndpoint
}

// add needs r.mu.
func (r *Record) add(key Key, packet Packet) {
	if r.entries == nil {
		r.entries = map[Key]*Entry{}
	}

	e := r.entries[key]
	if e == nil {
		if len(r.entries) >= maxEntries {
			oldest := slices.MinFunc(slices.Collect(maps.Values(r.entries)), func(a, b *Entry) int { return a.passed().Compare(b.passed()) })
			delete(r.entries, oldest.Key)
		}
		e = &Entry{Key: key}
		r.entries[key] = e
	}

	e.Packets = slices.DeleteFunc(e.Packets, func(p Packet) bool { return p.Near == packet.Near })
	if len(e.Packets) >= maxPackets {
		e.Packets = slices.Delete(e.Packets, 0, 1)
	}
	e.Packets = append(e.Packets, packet)
	r.unsaved = true
}

// Entries returns a copy of those that have not expired, in no order.
func (r *Record) Entries() (all []Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()

	oldest := time.Now().AddDate(0, 0, -max(r.Days, 1))
	for key, e := range r.entries {
		e.Packets = slices.DeleteFunc(e.Packets, func(p Packet) bool { return p.Passed.Before(oldest) })
		if len(e.Packets) == 0 {
			delete(r.entries, key)
			r.unsaved = true
			continue
		}
		all = append(all, Entry{key, slices.Clone(e.Packets), e.Dropped})
	}
	return all
}
