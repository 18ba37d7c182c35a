package cell

import (
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

const (
	// pairWait covers two polls of the kernel's ring, between which the events of a packet may be split.
	pairWait = 50 * time.Millisecond
	// maxQueued bounds the events that other CPUs may write between those of a packet.
	maxQueued = 128
)

// pairs marks the verdict of one end if the other end drops the packet. The kernel judges
// both ends of a packet between two local pods, and reports a drop last. So such a verdict
// waits for the packet's second event, and later flows queue behind it to keep their order.
// There is no second event if the other end is quiet, or keeps its verdict on an open flow.
// If the event of the drop is lost, the allow keeps its flow.
type pairs struct {
	put func(flow.Flow)

	mu    sync.Mutex
	queue []queued // if it is not empty, the first one waits
	timed bool     // expire will be called
}

type queued struct {
	flow.Flow
	waits bool
	old   bool // expire has seen it
}

func (p *pairs) add(f *flow.Flow) {
	p.mu.Lock()
	defer p.mu.Unlock()

	local := f.HasPeers() && f.Source.Endpoint != 0 && f.Destination.Endpoint != 0 && !f.Flags.Has(flow.Presumed)
	waits := local && f.Type == flow.Verdict && f.Verdict == policytypes.Allow
	if !waits && len(p.queue) == 0 {
		p.put(*f)
		return
	}

	for i := len(p.queue) - 1; local && i >= 0; i-- {
		if first := &p.queue[i]; first.waits && samePacket(&first.Flow, f) {
			first.waits, waits = false, false
			if f.Type == flow.Drop {
				first.Flags |= flow.Overruled
				f.Flags |= flow.Overruled
			}
			break
		}
	}

	p.queue = append(p.queue, queued{Flow: *f, waits: waits})
	p.release()
}

func samePacket(first, second *flow.Flow) bool {
	same := func(a, b *flow.Peer) bool { return a.Port == b.Port && a.Addr == b.Addr }
	if !same(&first.Source, &second.Source) || !same(&first.Destination, &second.Destination) {
		return false
	}
	if first.Protocol != second.Protocol || first.TCPFlags != second.TCPFlags || first.ICMPType != second.ICMPType {
		return false
	}
	return first.Direction != second.Direction && second.OfConnection() && second.Time.Sub(first.Time) < pairWait
}

// release passes on the flows before the first that waits. p.mu is held.
func (p *pairs) release() {
	full := len(p.queue) >= maxQueued
	n := 0
	for ; n < len(p.queue); n++ {
		overflows := full && n < maxQueued/2
		if p.queue[n].waits && !overflows {
			break
		}
		p.put(p.queue[n].Flow)
	}
	p.queue = slices.Delete(p.queue, 0, n)

	if len(p.queue) > 0 && !p.timed {
		p.timed = true
		time.AfterFunc(pairWait, p.expire)
	}
}

// expire ends the wait of the flows that were there at its last call.
func (p *pairs) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.queue {
		q := &p.queue[i]
		q.waits = q.waits && !q.old
		q.old = true
	}
	p.timed = false
	p.release()
}
