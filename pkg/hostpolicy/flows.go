package hostpolicy

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/pkg/bpf"
)

// flowKey is struct host_key of bpf/bpf_host.c.
type flowKey struct {
	Node, Peer [16]byte // IPv4 in the first four bytes
	Ports      [4]byte
	Protocol   uint8
	Family     uint8
	Pad        [2]byte
}

func (k *flowKey) peer() netip.Addr { return bpf.Addr(k.Family, k.Peer) }

// Purger returns a function that deletes the node's flows with some peers, so that the next
// owner of an address inherits none. It returns nil if the mode is off.
func (m Mode) Purger(root bpf.Root) func(peers []netip.Addr) error {
	if !m.On() {
		return nil
	}
	root.Path = filepath.Join(root.Path, ownDir)
	return func(peers []netip.Addr) error {
		if err := purge(root.Map(flowsSpec.Name), peers); err != nil {
			return fmt.Errorf("forget the node's flows with %v: %w", peers, err)
		}
		return nil
	}
}

func purge(pin string, peers []netip.Addr) error {
	m, err := bpf.Open(&flowsSpec, pin)
	if errors.Is(err, fs.ErrNotExist) { // the programs are not loaded yet
		return nil
	} else if err != nil {
		return err
	}
	defer m.Close()
	var victims []flowKey
	err = bpf.Chunks(m, func(keys []flowKey, _ [][16]byte) bool {
		for i := range keys {
			if slices.Contains(peers, keys[i].peer()) {
				victims = append(victims, keys[i])
			}
		}
		return true
	})
	return errors.Join(err, bpf.Delete(m, victims))
}
