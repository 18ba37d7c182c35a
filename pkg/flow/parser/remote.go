package parser

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	// maxCached bounds each cache of addresses. A full cache is emptied.
	maxCached = 16384
	// remoteFor is how long the pod at an address is cached, unless a Pod object changes.
	remoteFor = time.Second
	// maxFormer is how many former pods of an address are kept.
	maxFormer = 4
)

// remotes knows the pods of other nodes. It holds only those in events and those that have
// left, because a copy of a large cluster would take much memory.
type remotes struct {
	cluster cluster

	mu   sync.Mutex
	pods map[netip.Addr]*remote
}

// remote is the history of an address.
type remote struct {
	present stay   // until is the end of its time in the cache
	former  []stay // the oldest first
}

// stay is a pod at an address.
type stay struct {
	end   *flow.End // without an identity until an event shows it; nil: no pod
	until time.Time
}

// named adds the pod to the end of an identity, if it is known.
func (r *remotes) named(plain *flow.End, a netip.Addr, at time.Time) *flow.End {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.of(a)
	s := known.formerAt(at)
	if s == nil {
		if s = &known.present; s.end == nil || at.After(s.until) {
			*s = stay{}
			if id, pod := r.cluster.At(a); pod != nil && id == plain.Identity && slices.Contains(pod.IPs, a) {
				*s = stay{&flow.End{Pod: pod.Key(), Workload: pod.Workload}, at.Add(remoteFor)}
			} else if n := len(known.former); pod == nil && n > 0 && at.Sub(known.former[n-1].until) <= nameStays {
				s = &known.former[n-1]
			}
		}
	}
	if s.end != nil && s.end.Identity == 0 {
		s.end = &flow.End{Identity: plain.Identity, Labels: plain.Labels, Pod: s.end.Pod, Workload: s.end.Workload}
	}
	if s.end == nil || s.end.Identity != plain.Identity {
		known.present.until = time.Time{} // the pod may have new labels
		return plain
	}
	return s.end
}

// of returns the history of an address, which may be new. r.mu is held.
func (r *remotes) of(a netip.Addr) *remote {
	known := r.pods[a]
	if known == nil {
		if len(r.pods) >= maxCached {
			clear(r.pods)
		}
		known = &remote{}
		r.pods[a] = known
	}
	return known
}

// formerAt returns the first pod that left after a time, or nil.
func (r *remote) formerAt(at time.Time) *stay {
	for i := 0; r != nil && i < len(r.former); i++ {
		if at.Before(r.former[i].until) {
			return &r.former[i]
		}
	}
	return nil
}

// left returns the pod that had an address at a time, if it has left since.
func (r *remotes) left(a netip.Addr, at time.Time) *flow.End {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.pods[a].formerAt(at); s != nil {
		return s.end
	}
	return nil
}

// PodChanged takes note of a new, changed or deleted pod of another node.
func (p *Parser) PodChanged(pod *workload.Pod, deleted bool) {
	r := &p.remotes
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range pod.IPs {
		known, leaves := r.pods[a], deleted && pod.OwnsAddresses()
		if leaves {
			known = r.of(a)
		} else if known == nil {
			continue
		}
		end := known.present.end
		known.present.until = time.Time{}
		switch {
		case end == nil && leaves:
			end = &flow.End{Pod: pod.Key(), Workload: pod.Workload}
		case end == nil || end.Pod != pod.Key() || !deleted && !pod.Ended(): // the address keeps its pod
			continue
		}
		known.former = append(known.former[max(0, len(known.former)-maxFormer+1):], stay{end, time.Now()})
		known.present = stay{}
	}
}
