package sharing

import (
	"bufio"
	"encoding/json"
	"io"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// formerOwner begins the owner in the ipcache of an address that only the last agent knew. No
// node can have a space in its name.
const formerOwner = "last agent/"

func formerAddr(resource string) (netip.Addr, bool) {
	text, ok := strings.CutPrefix(resource, formerOwner)
	if !ok {
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(text)
	return a, err == nil
}

// Restore keeps the pods of other nodes that the kernel knows in force, until the store has
// been read. Their names and named ports come from Config.File. Call it before Run and before
// the ipcache starts.
//
// The file lacks the last pods that a killed agent saw. If needsPorts is true of them, they count as
// unknown pods, because their labels without their ports would pass a deny by port name.
func (s *Sharing) Restore(inKernel map[netip.Addr]identity.NumericIdentity, needsPorts func(netip.Addr) bool) {
	saved := s.load()
	s.mu.Lock()
	defer s.mu.Unlock()
	for a, id := range inKernel {
		set := s.cfg.Identities.Held(id)
		if !ofPod(set) || s.own(a) {
			continue
		}
		s.former[a] = nil
		metadata := ipcache.Metadata{Labels: set}
		if r := saved[a]; r != nil && r.set.Value() == store.SetName(set) {
			s.former[a] = r
		} else if needsPorts(a) {
			metadata = ipcache.Metadata{Identity: identity.ReservedUnknownPod}
		}
		s.cfg.Book.UpsertMetadata(single(a), ipcache.SourceRestored, formerOwner+a.String(), metadata)
		s.cfg.OnPods([]netip.Addr{a})
	}
}

// forgetFormer removes an address that only the last agent knew. s.mu is held.
func (s *Sharing) forgetFormer(a netip.Addr) {
	if _, ok := s.former[a]; ok {
		delete(s.former, a)
		s.unsaved = true
		s.cfg.Book.RemoveMetadata(single(a), formerOwner+a.String())
		s.cfg.OnPods([]netip.Addr{a})
	}
}

// load returns the pods that the last agent saved, by their addresses.
func (s *Sharing) load() map[netip.Addr]*remote {
	var all []store.Endpoint
	if damage := atomicfile.Load(s.cfg.File, func(text []byte) error { return json.Unmarshal(text, &all) }); damage != nil {
		s.cfg.Logger.Warn("The names and named ports of pods on other nodes are unknown until the shared store answers", "error", damage)
		return nil
	}
	saved := map[netip.Addr]*remote{}
	for _, e := range all {
		for _, a := range e.Addresses {
			saved[a] = remoteOf(e)
		}
	}
	return saved
}

// save writes the pods of other nodes for the next agent, if they have changed. Changes of pods
// wait for the lock, so it holds the lock only to copy pointers.
func (s *Sharing) save() {
	s.mu.Lock()
	if !s.unsaved {
		s.mu.Unlock()
		return
	}
	s.unsaved = false
	all := make([]*remote, 0, len(s.former)+len(s.remotes))
	for a, r := range s.former {
		if r != nil {
			one := *r
			one.addrs = []netip.Addr{a}
			all = append(all, &one)
		}
	}
	for resource, r := range s.remotes {
		if !s.refused[resource] {
			all = append(all, r)
		}
	}
	s.mu.Unlock()
	if err := atomicfile.Stream(s.cfg.File, 0o600, func(w io.Writer) error { return encode(w, all) }); err != nil {
		s.cfg.Logger.Warn("The next agent will not know the named ports of pods on other nodes until the shared store answers", "error", err)
	}
}

// encode writes a JSON array piece by piece, because the text can be as large as the agent's heap.
func encode(to io.Writer, all []*remote) error {
	w := bufio.NewWriterSize(to, 64<<10) // Flush returns the first error of a write
	var e store.Endpoint
	text := json.NewEncoder(w)
	w.WriteByte('[')
	for i, r := range all {
		if e = r.endpoint(); i > 0 {
			w.WriteByte(',')
		}
		if err := text.Encode(&e); err != nil {
			return err
		}
	}
	w.WriteByte(']')
	return w.Flush()
}
