package podnames

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// String prints namespace/name.
func (c *client) String() string {
	if c.Name == "" {
		return fmt.Sprint("endpoint ", c.Endpoint)
	}
	return c.Namespace + "/" + c.Name
}

// bootTime returns the zero of the map's clock, in Unix seconds.
func bootTime(now uint32) int64 { return time.Now().Unix() - int64(now) }

// List returns a line for each name, address, resolver and pod that asked. It has the latest
// end among the pods that have the record.
func (t *Table) List() (names []wire.Name) {
	type line struct {
		name, asker string
		addr        netip.Addr
		resolver    uint64
	}

	boot := bootTime(t.config.Now())
	places := map[line]int{}
	for _, r := range t.snapshot() {
		n := wire.Name{
			Addr:     r.addr,
			Identity: r.identity,
			Server:   r.Server,
			Client:   r.Asker,
			TTL:      time.Duration(r.TTL) * time.Second,
			Seen:     time.Unix(boot+int64(r.Seen), 0),
			Expires:  time.Unix(boot+int64(r.Expires), 0),
			Kept:     r.keptUntil != 0,
		}

		for _, n.Name = range r.Names {
			key := line{name: n.Name, asker: n.Client, addr: n.Addr, resolver: r.Resolver}
			if i, known := places[key]; !known {
				places[key] = len(names)
				names = append(names, n)
			} else if n.Expires.After(names[i].Expires) || names[i].Identity == 0 {
				names[i] = n
			}
		}
	}
	return names
}

// listedRecord always has an Asker, and its Expires includes the use.
type listedRecord struct {
	record
	addr     netip.Addr
	identity uint32
}

// snapshot does the part of List for which answers have to wait.
func (t *Table) snapshot() []listedRecord {
	t.mu.Lock()
	defer t.mu.Unlock()

	all := make([]listedRecord, 0, t.quota.node[classOwn]+t.quota.node[classCopy]+t.quota.node[classRemembered])
	for _, c := range t.clients {
		name := c.String()
		for _, e := range c.entries {
			if e.usedUntil > e.value.Expires {
				t.readUse(e)
			}
			for _, r := range e.records {
				l := listedRecord{*r, e.addr, e.value.Identity}
				l.Expires = max(r.end(), e.usedUntil)
				if !r.Copy {
					l.Asker = name
				}
				all = append(all, l)
			}
		}
	}
	return all
}

// Expired returns the addresses that have expired lately, with name, pod and time.
func (t *Table) Expired() (names []wire.Name) {
	t.mu.Lock()
	defer t.mu.Unlock()
	boot := bootTime(t.config.Now())
	for _, c := range t.clients {
		for _, s := range c.tombstones {
			names = append(names, wire.Name{Name: s.Name, Addr: s.Addr, Client: c.String(), Expires: time.Unix(boot+int64(s.end), 0)})
		}
	}
	return names
}
