package exitmap

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// The names of the maps and of their pins.
const (
	ProgramsName = "weir_exits"
	ConfigName   = "weir_exitconfig"
)

// ReplySlot is EXIT_REPLY, the last one. Only the bypass needs its program.
const ReplySlot = 2

const slots = ReplySlot + 1

// Config is struct exit_config. It is zero while outside traffic keeps to the stack.
type Config struct {
	TCPTimeout uint32 // netfilter's, in milliseconds
	UDPTimeout uint32
	Bypass     Bypass
}

// Bypass says which connections of outside clients bypass the stack from their first packet on.
type Bypass uint32

// The values, numbered as in bpf/lib/types.h.
const (
	BypassNone Bypass = iota
	BypassOpen        // only those that have begun so
	BypassAll
)

// Maps are both maps, for one writer at a time.
type Maps struct{ programs, config *ebpf.Map }

// Specs returns their layouts.
func Specs() []*ebpf.MapSpec {
	return []*ebpf.MapSpec{
		{Name: ProgramsName, Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: slots},
		{Name: ConfigName, Type: ebpf.Array, KeySize: 4, ValueSize: 12, MaxEntries: 1},
	}
}

// OpenOrCreate opens the pinned maps, or creates and pins empty ones.
func OpenOrCreate(root bpf.Root) (*Maps, error) {
	programs, err := bpf.OpenOrCreate(Specs()[0], root.Map(ProgramsName))
	if err != nil {
		return nil, err
	}
	config, err := bpf.OpenOrCreate(Specs()[1], root.Map(ConfigName))
	if err != nil {
		return nil, errors.Join(err, programs.Close())
	}
	return &Maps{programs, config}, nil
}

// InUse reports whether the last agent with this root has left outside traffic off the stack.
func InUse(root bpf.Root) bool {
	m, err := ebpf.LoadPinnedMap(root.Map(ConfigName), nil)
	if err != nil {
		return false
	}
	defer func() { _ = m.Close() }()

	config, _ := (&Maps{config: m}).Config() // no program of this version uses a map of another layout
	return config != Config{}
}

// Named returns the maps by their names in C.
func (m *Maps) Named() map[string]*ebpf.Map {
	return map[string]*ebpf.Map{ProgramsName: m.programs, ConfigName: m.config}
}

// Close closes the descriptors; the pins keep the maps.
func (m *Maps) Close() error { return errors.Join(m.programs.Close(), m.config.Close()) }

// Config reads the configuration.
func (m *Maps) Config() (c Config, _ error) {
	if err := m.config.Lookup(uint32(0), &c); err != nil {
		return Config{}, fmt.Errorf("read %s: %w", ConfigName, err)
	}
	return c, nil
}

// SetConfig writes the configuration, and reports whether it differed.
func (m *Maps) SetConfig(c Config) (changed bool, _ error) {
	old, err := m.Config()
	if err != nil || old == c {
		return false, err
	}
	if err := m.config.Put(uint32(0), c); err != nil {
		return false, fmt.Errorf("write %s: %w", ConfigName, err)
	}
	return true, nil
}

// SetPrograms fills the first slots and empties the others. It reports whether they differed.
func (m *Maps) SetPrograms(programs []bpf.Program) (changed bool, err error) {
	return bpf.SetPrograms(m.programs, ProgramsName, programs)
}
