package drift

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	bpflink "github.com/cilium/ebpf/link"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
)

// victim is a node whose web pod gets damaged.
type victim struct {
	*node
	pod, other gen.Endpoint // web, and one whose policy allows everything
	maps       map[string]*ebpf.Map
	shape      string        // directory of the program array
	foreign    *ebpf.Program // lets every packet pass
	variables  string        // for scripts
	intact     map[string]string
}

func newVictim(n *node, scratch string) *victim {
	v := &victim{node: n, pod: n.endpoints()["web"], other: n.endpoints()["stranger"], maps: map[string]*ebpf.Map{}}
	for _, name := range []string{"lxc", "epconfig", "bandwidth", "policy", "ipcache", "services", "backends", "svcflows"} {
		v.maps[name] = n.open(n.pin("weir_" + name))
	}
	shapes, err := filepath.Glob(n.Record.BPFRoot + "/shapes/*")
	n.must(err)
	v.shape, v.maps["calls"] = shapes[0], n.open(shapes[0]+"/calls")
	v.foreign, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: "foreign", Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
	n.must(err)
	n.must(v.foreign.Pin(scratch + "/foreign"))
	n.t.Cleanup(func() { v.foreign.Unpin(); v.foreign.Close() })
	v.variables = fmt.Sprintf("LINK=%s V4=%s V6=%s PINS=%s SHAPE=%s CNI=%s/cni FOREIGN='bpf da object-pinned %s/foreign'\n",
		v.pod.Interface.HostName, n.web.Addresses[0], n.web.Addresses[1], n.Record.BPFRoot, v.shape, n.Dir(), scratch)
	return v
}

func (v *victim) script(text string) func() { return func() { v.sh(v.variables + text) } }

func entries(m *ebpf.Map) map[string]string {
	all := map[string]string{}
	var key, value []byte
	for it := m.Iterate(); it.Next(&key, &value); {
		all[string(key)] = string(value)
	}
	return all
}

// with calls f with a map; "lines" is the policy of the web pod.
func (v *victim) with(name string, f func(*ebpf.Map)) {
	m := v.maps[name]
	if name == "lines" {
		if v.maps["policy"].Lookup(uint32(v.pod.Policy.Slot), &m) != nil {
			return
		}
		defer m.Close()
	}
	f(m)
}

func (v *victim) empty(name string) func() {
	return func() {
		v.with(name, func(m *ebpf.Map) {
			for key := range entries(m) {
				if err := m.Delete([]byte(key)); !errors.Is(err, ebpf.ErrKeyNotExist) {
					v.must(err)
				}
			}
		})
	}
}

// alter changes all entries of a map. A changed key makes a further entry.
func (v *victim) alter(name string, change func(key, value []byte)) func() {
	return func() {
		v.with(name, func(m *ebpf.Map) {
			for k, val := range entries(m) {
				key, value := []byte(k), []byte(val)
				change(key, value)
				v.must(m.Put(key, value))
			}
		})
	}
}

func (v *victim) element(name string, index uint32) []byte {
	value, err := v.maps[name].LookupBytes(index)
	v.must(err)
	return value
}

func (v *victim) alterElement(name string, index uint32, change func([]byte)) func() {
	return func() {
		value := v.element(name, index)
		change(value)
		v.must(v.maps[name].Put(index, value))
	}
}

func (v *victim) shareSlot() {
	var open *ebpf.Map
	v.must(v.maps["policy"].Lookup(uint32(v.other.Policy.Slot), &open))
	defer open.Close()
	v.must(v.maps["policy"].Put(uint32(v.pod.Policy.Slot), open))
}

// fromProgram opens the program for the packets from a pod.
func (v *victim) fromProgram(e gen.Endpoint) *ebpf.Program {
	p, err := ebpf.NewProgramFromID(ebpf.ProgramID(v.attached(e.Interface.HostIndex).From))
	v.must(err)
	v.t.Cleanup(func() { p.Close() })
	return p
}

func (v *victim) attachTCX(p *ebpf.Program, at bpflink.Anchor) {
	v.must(v.Node().Do(func() error {
		return bpflink.RawAttachProgram(bpflink.RawAttachProgramOptions{Target: v.pod.Interface.HostIndex, Attach: ebpf.AttachTCXIngress, Program: p, Anchor: at})
	}))
}

func (v *victim) detachTCX(p *ebpf.Program) {
	v.must(v.Node().Do(func() error {
		return bpflink.RawDetachProgram(bpflink.RawDetachProgramOptions{Target: v.pod.Interface.HostIndex, Attach: ebpf.AttachTCXIngress, Program: p})
	}))
}

// state reads the objects from the kernel, without counters, revisions and ids of entry programs.
func (v *victim) state() map[string]string {
	s := map[string]string{}
	for _, name := range []string{"lxc", "ipcache", "services", "backends", "calls"} {
		s[name] = fmt.Sprintf("%x", entries(v.maps[name]))
	}
	v.with("lines", func(m *ebpf.Map) {
		for key, value := range entries(m) {
			s[fmt.Sprintf("line %x", key)] = value[:16]
		}
	})
	s["identity"] = string(v.element("epconfig", uint32(v.other.ID))[56:])
	config := v.element("epconfig", uint32(v.pod.ID))
	s["epconfig"] = fmt.Sprint(config[:4], config[16:], v.element("bandwidth", 2*uint32(v.pod.ID))[:16])
	for _, pattern := range []string{v.pin("*"), v.shape + "/*", v.Record.BPFRoot + "/sockets/links/*"} {
		s[pattern] = fmt.Sprint(filepath.Glob(pattern))
	}
	if m, err := ebpf.LoadPinnedMap(v.pin("weir_lxc"), nil); err == nil {
		s["pinned lxc"] = fmt.Sprintf("%x", entries(m))
		m.Close()
	}
	a := v.attached(v.pod.Interface.HostIndex)
	s["programs"] = fmt.Sprint(a.From != 0, a.To != 0)
	v.must(v.Node().Do(func() error {
		table, conf := route.Table(route.MainTable), "/conf/"+v.pod.Interface.HostName
		s["link"], s["address"] = fmt.Sprint(link.ByIndex(v.pod.Interface.HostIndex)), fmt.Sprint(link.HasNodeAddress(gateway))
		s["routes"], s["pools"], s["nft"] = fmt.Sprint(table.List()), fmt.Sprint(table.Unreachable()), nftListing(v.t.Context())
		for _, path := range []string{"/proc/sys/net/ipv4/ip_forward", "/proc/sys/net/ipv4" + conf + "/forwarding", "/proc/sys/net/ipv6" + conf + "/disable_ipv6", v.Dir() + "/cni/10-weir.conflist"} {
			text, _ := os.ReadFile(path)
			s[path] = string(text)
		}
		return nil
	}))
	return s
}

// nftListing returns Weir's table without its counters, or nft's complaint.
func nftListing(ctx context.Context) string {
	text, err := exec.CommandContext(ctx, "nft", "--stateless", "list table "+ruleset.Table).CombinedOutput()
	return fmt.Sprint(string(text), err)
}
