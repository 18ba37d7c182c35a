package box

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
)

// Stock counts by name what a node holds: links, pins, kernel objects, leases,
// state folders, endpoints, identities, map entries.
type Stock map[string]int

// counted are the maps whose entries belong to pods, below the pins of maps.
var counted = []string{"weir_lxc", "weir_ipcache"}

// idlePolicyMaps is how many empty policy maps a node keeps at most: 32 spares,
// one to wait for a grace period, one that all other slots share.
const idlePolicyMaps = 34

// Stock counts now. It returns an error while an agent is not there to be asked.
func (b *Box) Stock() (Stock, error) {
	s := Stock{}
	err := b.Node().Do(func() error {
		links, err := netlink.LinkList()
		s["links"] = len(links)
		if err != nil {
			return err
		}
		for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
			routes, err := netlink.RouteList(nil, family)
			s["routes"] += len(routes)
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(b.Record.BPFRoot, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			s["pins"]++
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // went while we looked
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := s.objects(b.Record.AgentPID); err != nil {
		return nil, err
	}
	for _, name := range counted {
		n, err := entries(filepath.Join(b.Record.BPFRoot, "maps", name))
		if err != nil {
			return nil, err
		}
		s[name] = n
	}
	policies, err := InnerMaps(filepath.Join(b.Record.BPFRoot, "maps", "weir_policy"))
	if err != nil {
		return nil, err
	}
	s["policy maps beyond the spares"] = max(0, policies-idlePolicyMaps)
	dirs, err := filepath.Glob(filepath.Join(b.Dir(), "run", "state", "endpoints", "*"))
	s["state folders"] = len(dirs)
	if err != nil {
		return nil, err
	}
	queued, err := filepath.Glob(filepath.Join(b.Dir(), "run", "deleteQueue", "*.json"))
	s["queued"] = len(queued)
	if err != nil {
		return nil, err
	}
	return s, s.ask(b)
}

// objects counts the BPF maps and programs that the agent has open.
func (s Stock) objects(pid int) error {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		switch kind, _ := os.Readlink(filepath.Join(dir, f.Name())); kind {
		case "anon_inode:bpf-map":
			s["open maps"]++
		case "anon_inode:bpf-prog":
			s["open programs"]++
		}
	}
	return nil
}

// ask counts what only the agent knows.
func (s Stock) ask(b *Box) error {
	ipam, err := b.Agent.IPAM(b.t.Context())
	if err != nil {
		return err
	}
	eps, err := b.Agent.Endpoints(b.t.Context(), nil, nil)
	if err != nil {
		return err
	}
	ids, err := b.Agent.Identities(b.t.Context(), nil)
	if err != nil {
		return err
	}
	s["leases"], s["endpoints"], s["identities"] = len(ipam.Leases), len(eps), len(ids)
	return nil
}

// entries counts the keys of a pinned map.
func entries(pin string) (n int, err error) {
	m, err := ebpf.LoadPinnedMap(pin, &ebpf.LoadPinOptions{ReadOnly: true})
	if err != nil {
		return 0, err
	}
	defer m.Close()
	key, value := make([]byte, m.KeySize()), make([]byte, m.ValueSize())
	it := m.Iterate()
	for it.Next(&key, &value) {
		n++
	}
	return n, it.Err()
}

// InnerMaps counts the different maps that a pinned array of maps holds.
func InnerMaps(pin string) (int, error) {
	m, err := ebpf.LoadPinnedMap(pin, &ebpf.LoadPinOptions{ReadOnly: true})
	if err != nil {
		return 0, err
	}
	defer m.Close()
	ids := map[uint32]bool{}
	var key, id uint32
	it := m.Iterate()
	for it.Next(&key, &id) {
		ids[id] = true
	}
	return len(ids), it.Err()
}

// Differs lists the counts that are not as before.
func (s Stock) Differs(before Stock) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if s[name] != before[name] {
			out = append(out, fmt.Sprintf("%s %d, before %d", name, s[name], before[name]))
		}
	}
	return out
}
