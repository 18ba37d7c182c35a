package xtables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// The standard targets.
const (
	Accept = "ACCEPT"
	Drop   = "DROP"
	Queue  = "QUEUE"
	Return = "RETURN"
)

// Chain is a chain as the kernel has it.
type Chain struct {
	Rules  []Rule
	Policy string // Return, unless the chain is built in
}

// Rule is a rule as the kernel has it. A condition with the zero value matches all packets.
type Rule struct {
	Source, Destination netip.Prefix
	In, Out             string // names of links; a final + stands for any ending
	Matches             []Extension
	// Undecoded says that the rule has a further condition: a protocol, a negation, or a mask that is no prefix.
	Undecoded bool

	Target string // a standard target or an extension; empty if the rule has none, or leads to a chain
	Chain  string // to which it leads
	Goto   bool   // packets do not come back from Chain
}

// Extension is a match or a target.
type Extension struct {
	Name string
	Data []byte
}

// builtIn names the chains by the numbers of their hooks.
var builtIn = []string{"PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING"}

// verdicts are the negative values of the standard target. The others are offsets of entries.
var verdicts = map[int32]string{-1: Drop, -2: Accept, -4: Queue, -5: Return}

const (
	headTarget = "ERROR" // of the entry before a user's chain, with its name, and of the table's last entry

	extensionName = 2 // offsets in struct xt_entry_match and xt_entry_target, which begin with their size
	extensionData = 32
	nameSize      = 29
)

// The bits of an entry's inversions, in both families.
const (
	invertsIn          = 0x01
	invertsOut         = 0x02
	invertsSource      = 0x08
	invertsDestination = 0x10
)

var errDamaged = errors.New("its sizes do not fit")

// entry is a rule, or the head or end of a chain.
type entry struct {
	Rule
	offset, size int
	head         string // the name of the chain that follows
	jump         int    // the offset to which it leads; -1: none
}

// parse divides the entries of a table into chains.
func (f Family) parse(info, block []byte) (map[string]Chain, error) {
	if len(info) < infoSize {
		return nil, errDamaged
	}

	starts := map[int]string{} // the chains, by the offset of their first entry
	for hook, name := range builtIn {
		if binary.NativeEndian.Uint32(info[infoHooks:])&(1<<hook) != 0 {
			starts[int(binary.NativeEndian.Uint32(info[infoHookStarts+4*hook:]))] = name
		}
	}

	var entries []entry
	for offset := 0; offset < len(block); {
		e, err := f.parseEntry(block[offset:])
		if err != nil {
			return nil, fmt.Errorf("the entry at byte %d: %w", offset, err)
		}

		e.offset = offset
		offset += e.size
		if e.Target == headTarget {
			starts[offset] = e.head
		} else {
			entries = append(entries, e)
		}
	}

	rules := map[string][]Rule{}
	var current string
	for _, e := range entries {
		if name, ok := starts[e.offset]; ok {
			current = name
		}
		e.Chain = starts[e.jump] // a rule without a target leads to the next entry, which starts no chain
		rules[current] = append(rules[current], e.Rule)
	}

	chains := map[string]Chain{}
	for name, all := range rules {
		last := len(all) - 1 // it holds the policy
		chains[name] = Chain{Rules: all[:last], Policy: all[last].Target}
	}
	return chains, nil
}

// parseEntry reads the first entry of the block.
func (f Family) parseEntry(block []byte) (entry, error) {
	if len(block) < f.entrySize {
		return entry{}, errDamaged
	}
	targetOffset := int(binary.NativeEndian.Uint16(block[f.offsetsOffset:]))
	size := int(binary.NativeEndian.Uint16(block[f.offsetsOffset+2:]))
	if targetOffset < f.entrySize || size < targetOffset || len(block) < size {
		return entry{}, errDamaged
	}

	e := entry{Rule: f.parseConditions(block), size: size, jump: -1}
	for rest := block[f.entrySize:targetOffset]; len(rest) > 0; {
		match, ok := parseExtension(rest)
		if !ok {
			return entry{}, errDamaged
		}
		e.Matches = append(e.Matches, match)
		rest = rest[extensionData+len(match.Data):]
	}

	target, ok := parseExtension(block[targetOffset:size])
	e.Target = target.Name
	switch {
	case !ok, target.Name == "" && len(target.Data) < 4:
		return entry{}, errDamaged
	case target.Name == headTarget:
		e.head = unix.ByteSliceToString(target.Data)
	case target.Name == "":
		verdict := int32(binary.NativeEndian.Uint32(target.Data))
		e.Target = verdicts[verdict]
		e.jump = max(int(verdict), -1)
	}
	return e, nil
}

// parseExtension reads the first extension of b, if it is whole.
func parseExtension(b []byte) (_ Extension, ok bool) {
	if len(b) < extensionData {
		return Extension{}, false
	}
	size := int(binary.NativeEndian.Uint16(b))
	if size < extensionData || len(b) < size {
		return Extension{}, false
	}
	return Extension{unix.ByteSliceToString(b[extensionName:][:nameSize]), b[extensionData:size]}, true
}

// parseConditions reads a struct ipt_ip or ip6t_ip6. It has two addresses and their masks, two names of links
// and their masks, and then the protocol.
func (f Family) parseConditions(b []byte) (r Rule) {
	address := func(i int) []byte { return b[i*f.addressSize:][:f.addressSize] }
	links := b[4*f.addressSize:]
	link := func(i int) []byte { return links[i*unix.IFNAMSIZ:][:unix.IFNAMSIZ] }

	var hasSource, hasDestination bool
	r.Source, hasSource = parsePrefix(address(0), address(2))
	r.Destination, hasDestination = parsePrefix(address(1), address(3))
	r.In = parseLink(link(0), link(2))
	r.Out = parseLink(link(1), link(3))

	protocol := binary.NativeEndian.Uint16(links[4*unix.IFNAMSIZ:])
	flags := b[f.flagsOffset]
	inversions := b[f.flagsOffset+1]
	r.Goto = flags&f.gotoFlag != 0
	r.Undecoded = !hasSource || !hasDestination || protocol != 0 || flags&^f.gotoFlag != 0 || inversions != 0

	if inversions&invertsIn != 0 {
		r.In = ""
	}
	if inversions&invertsOut != 0 {
		r.Out = ""
	}
	if inversions&invertsSource != 0 {
		r.Source = netip.Prefix{}
	}
	if inversions&invertsDestination != 0 {
		r.Destination = netip.Prefix{}
	}
	return r
}

// parsePrefix returns the zero prefix for any address, and is not ok if the mask has gaps.
func parsePrefix(address, mask []byte) (_ netip.Prefix, ok bool) {
	ones, bits := net.IPMask(mask).Size()
	if ones == 0 {
		return netip.Prefix{}, bits != 0
	}
	a, _ := netip.AddrFromSlice(address)
	return netip.PrefixFrom(a, ones), true
}

// parseLink returns a link's name as iptables prints it. The mask of a whole name also covers its final zero.
func parseLink(name, mask []byte) string {
	text := unix.ByteSliceToString(name)
	compared := len(unix.ByteSliceToString(mask))
	switch {
	case compared == 0:
		return ""
	case compared <= len(text):
		return text[:compared] + "+"
	}
	return text
}
