package names

import (
	"container/list"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

const (
	maxRecords       = 32768
	maxAnswerRecords = 1024
)

// Record says that a name had an address. Times are seconds of Config.Now.
type Record struct {
	Name    string     `json:"name"`
	Addr    netip.Addr `json:"addr"`
	TTL     uint32     `json:"ttl"`
	Seen    uint32     `json:"seen"`
	Expires uint32     `json:"expires"`
}

type recordKey struct {
	name string
	addr netip.Addr
}

// history holds the latest records. An address keeps its selectors when its record is forgotten.
type history struct {
	order list.List // of *Record, least recently seen first
	byKey map[recordKey]*list.Element
}

func (h *history) addAnswer(a wire.Answer, now, expires uint32) {
	for _, name := range a.Names {
		for _, addr := range a.Addrs[:min(len(a.Addrs), maxAnswerRecords/len(a.Names))] {
			h.add(Record{name, addr, a.TTL, now, expires})
		}
	}
}

func (h *history) add(r Record) {
	key := recordKey{r.Name, r.Addr}
	if e := h.byKey[key]; e != nil {
		old := e.Value.(*Record)
		old.TTL, old.Seen, old.Expires = r.TTL, r.Seen, max(old.Expires, r.Expires)
		h.order.MoveToBack(e)
		return
	}
	if h.byKey == nil {
		h.byKey = map[recordKey]*list.Element{}
	}
	if h.byKey[key] = h.order.PushBack(new(r)); len(h.byKey) > maxRecords {
		oldest := h.order.Remove(h.order.Front()).(*Record)
		delete(h.byKey, recordKey{oldest.Name, oldest.Addr})
	}
}

func (h *history) live(now uint32) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for e := h.order.Front(); e != nil; e = e.Next() {
			if r := e.Value.(*Record); r.Expires > now && !yield(*r) {
				return
			}
		}
	}
}

// Records returns the records that have not expired, least recently seen first.
func (t *Table) Records() []Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(t.history.live(t.config.Now()))
}

// List returns the same records for people: with the time of day, and with identities.
func (t *Table) List() (names []wire.Name) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.config.Now()
	boot := time.Now().Unix() - int64(now)
	for r := range t.history.live(now) {
		n := wire.Name{
			Name: r.Name, Addr: r.Addr, TTL: time.Duration(r.TTL) * time.Second,
			Seen: time.Unix(boot+int64(r.Seen), 0), Expires: time.Unix(boot+int64(r.Expires), 0),
		}
		if a := t.addresses[r.Addr]; a != nil {
			n.Identity = a.entry.Identity
		}
		names = append(names, n)
	}
	return names
}
