package simulate

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// family is an address family, as an index.
type family int

const (
	ipv4 family = iota
	ipv6
	families // their number
)

func (f family) String() string { return [...]string{"IPv4", "IPv6"}[f] }

func (e End) family() family {
	if e.Addr.Is4() {
		return ipv4
	}
	return ipv6
}

// has reports false for the ICMP of the other family.
func (f family) has(k portKey) bool {
	return k.proto() != [...]wtypes.Proto{wtypes.ProtoICMPv6, wtypes.ProtoICMP}[f]
}

// key returns the key of a port; ICMP means the family's echo request.
func (f family) key(p target.Port) portKey {
	if p.Proto == wtypes.ProtoICMP {
		return [...]portKey{keyOf(wtypes.ProtoICMP, 8), keyOf(wtypes.ProtoICMPv6, 128)}[f]
	}
	return keyOf(p.Proto, p.Number)
}

// portKey numbers the ports of all protocols: protocol<<16 | port or ICMP type.
type portKey uint32

const (
	otherPorts portKey = 0 // no rule can name it, so it stands for all ports that no rule names
	endOfPorts portKey = 1 << 24
	perProto   portKey = 1 << 16
)

func keyOf(proto wtypes.Proto, port uint16) portKey { return portKey(proto)<<16 | portKey(port) }

func (k portKey) proto() wtypes.Proto { return wtypes.Proto(k >> 16) }

// portRange holds the keys from first up to, but without, end.
type portRange struct{ first, end portKey }

// rangeOf returns the ports of a rule; named holds those of the destination.
func rangeOf(p types.Port, named types.NamedPorts) portRange {
	if p.Name != "" {
		p.Port = named[types.NamedPort{Name: p.Name, Proto: p.Proto}]
	}
	first := keyOf(p.Proto, p.Port)
	if p.Port == 0 && !p.ICMPType {
		return portRange{first, first + perProto}
	}
	return portRange{first, keyOf(p.Proto, max(p.Port, p.End)) + 1}
}

// String prints "80/TCP", "80-90/TCP" or "*/TCP".
func (r portRange) String() string {
	proto := r.first.proto()
	switch next := keyOf(proto, 0) + perProto; {
	case r.end > next:
		return portRange{r.first, next}.String() + ", " + portRange{next, r.end}.String()
	case r.end-r.first == perProto:
		return "*/" + proto.String()
	case r.end-r.first == 1:
		return fmt.Sprintf("%d/%s", uint16(r.first), proto)
	}
	return fmt.Sprintf("%d-%d/%s", uint16(r.first), uint16(r.end-1), proto)
}

// cutAt yields, in order, the ranges into which cuts divide the whole port space. It
// changes the slice.
func cutAt(cuts []portKey) iter.Seq[portRange] {
	cuts = append(cuts, otherPorts, endOfPorts)
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	return func(yield func(portRange) bool) {
		for i := 1; i < len(cuts) && yield(portRange{cuts[i-1], cuts[i]}); i++ {
		}
	}
}

// PortSet is a set of ports of any protocols. The port of ICMP is the type.
type PortSet struct{ ranges []portRange }

// add adds a range that lies after all others.
func (s *PortSet) add(r portRange) {
	if n := len(s.ranges); n > 0 && s.ranges[n-1].end == r.first {
		s.ranges[n-1].end = r.end
	} else if r.first < r.end {
		s.ranges = append(s.ranges, r)
	}
}

func (s PortSet) overlaps(o portRange) bool {
	return slices.ContainsFunc(s.ranges, func(r portRange) bool { return r.first < o.end && o.first < r.end })
}

func (s PortSet) size() (n int) {
	for _, r := range s.ranges {
		n += int(r.end - r.first)
	}
	return n
}

// String prints "80/TCP, 53/UDP", "all ports" or "all ports except 22/TCP".
func (s PortSet) String() string {
	if len(s.ranges) == 0 || s.ranges[0].first != otherPorts {
		texts := make([]string, len(s.ranges))
		for i, r := range s.ranges {
			texts[i] = r.String()
		}
		return strings.Join(texts, ", ")
	}
	var rest PortSet
	at := otherPorts
	for _, r := range s.ranges {
		rest.add(portRange{at, r.first})
		at = r.end
	}
	if rest.add(portRange{at, endOfPorts}); rest.ranges == nil {
		return "all ports"
	}
	return "all ports except " + rest.String()
}

// MarshalText returns the text of String.
func (s PortSet) MarshalText() ([]byte, error) { return []byte(s.String()), nil }
