package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const (
	// Servers that choose a port for each connection, as passive FTP does, take them from here on.
	firstHighPort = 10000
	// So many high ports that were each used only once become a range. Fewer get a warning.
	portsForRange, portsForWarning = 10, 3
	// Single ports are written as a range only if so many follow each other. Not every plugin knows endPort.
	portsInARow = 8
)

func (p port) String() string {
	return types.Port{Proto: p.proto, Port: p.number, End: p.last, ICMPType: p.proto.IsICMP()}.String()
}

func (p port) end() uint16 { return max(p.number, p.last) }

func (p port) isDNS() bool { return slices.Contains(dnsPorts, p) }

func (p port) covers(o port) bool {
	return p.proto == o.proto && p.number <= o.number && o.end() <= p.end()
}

func (p port) compare(o port) int {
	return cmp.Or(cmp.Compare(p.proto, o.proto), cmp.Compare(p.number, o.number), cmp.Compare(p.last, o.last))
}

// peerPorts is what one peer did in one direction.
type peerPorts struct {
	peer     end
	requests map[port]requests // has every port; see requests for nil
	brief    []briefPort
}

// briefPort is a high port that was used at one time only.
type briefPort struct {
	port
	at time.Time
}

func (f flow) hasBriefPort() bool {
	isHigh := f.port.proto.HasPorts() && f.port.number >= firstHighPort && f.requests == nil
	return isHigh && (f.port.last != 0 || f.seen.isBrief())
}

func (p *peerPorts) add(f flow) {
	p.peer.seen = p.peer.seen.with(f.seen)
	p.requests[f.port] = union(p.requests[f.port], f.requests)

	if f.hasBriefPort() {
		brief := briefPort{port: f.port}
		if f.seen != nil {
			brief.at = f.seen.first
		}
		p.brief = append(p.brief, brief)
	}
}

// completeDNS allows port 53 over both protocols. A client changes to TCP as soon as an answer is large.
func (p *peerPorts) completeDNS() {
	for i, recorded := range dnsPorts {
		seen, has := p.requests[recorded]
		other := dnsPorts[1-i]
		if _, hasOther := p.requests[other]; !has || hasOther {
			continue
		}

		isNoQuery := func(request string) bool { return strings.ContainsAny(request, " :") }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(seen)), isNoQuery) {
			p.requests[other] = seen
		}
	}
}

// spanRandomPorts adds a range for a server that chooses another port for each connection.
func (m *maker) spanRandomPorts(s subject, dir types.Direction, p *peerPorts) {
	slices.SortFunc(p.brief, func(a, b briefPort) int { return cmp.Or(a.compare(b.port), a.at.Compare(b.at)) })
	p.brief = slices.CompactFunc(p.brief, func(a, b briefPort) bool { return a.port == b.port })

	for _, proto := range []wtypes.Proto{wtypes.ProtoTCP, wtypes.ProtoUDP} {
		var ports, lowest, highest int
		var previous time.Time
		rising := true // each port was used later than the one below it
		for _, brief := range p.brief {
			if brief.proto == proto {
				ports++
				lowest = cmp.Or(lowest, int(brief.number))
				highest = max(highest, int(brief.end()))
				rising = rising && brief.at.After(previous)
				previous = brief.at
			}
		}

		hasGaps := highest-lowest >= ports
		switch {
		case ports >= portsForRange && hasGaps:
			// The ends of the server's range lie beyond the ports that were seen, most likely by less than three gaps.
			margin := 3 * (highest - lowest) / (ports - 1)
			step := 1000
			for step > 1 && step > margin {
				step /= 10
			}
			first := max(1024, (lowest-margin)/step*step)
			last := min(65535, (highest+margin+step-1)/step*step)

			span := port{proto, uint16(first), uint16(last)}
			p.requests[span] = nil
			m.ruleNote("%s of %s with %s: the ports keep changing, so %s is allowed", dir, s.workload, p.peer.title(), span)
			p.peer.seen = p.peer.seen.withNote(fmt.Sprintf("the ports from %d to %d keep changing; put the server's own range here", lowest, highest))
			if rising {
				m.warnOf(s.workload, warnings.HighPorts, "with "+p.peer.title(),
					"%s: %s with %s used %d high ports in rising order, so the next ones may lie beyond %s; allow the server's own range",
					s.workload, dir, p.peer.title(), ports, span)
			}
		case ports >= portsForWarning: // no margin holds for a server that counts upwards
			m.warnOf(s.workload, warnings.HighPorts, "with "+p.peer.title(),
				"%s: %s with %s used %d high ports, each only once, and only these are allowed; if the server chooses them, as for passive FTP, allow its range",
				s.workload, dir, p.peer.title(), ports)
		}
	}
}

// merged returns the ports sorted, with those that overlap or follow each other as one range. Ports with requests stay.
func (p *peerPorts) merged() (list []port) {
	var run []port
	var runEnd int
	flush := func() {
		hasRange := slices.ContainsFunc(run, func(p port) bool { return p.last != 0 })
		if len(run) >= portsInARow || hasRange {
			run = []port{{run[0].proto, run[0].number, uint16(runEnd)}}
		}
		list = append(list, run...)
		run = nil
		runEnd = 0
	}

	for _, next := range slices.SortedFunc(maps.Keys(p.requests), port.compare) {
		if p.requests[next] != nil || !next.proto.HasPorts() {
			list = append(list, next)
			continue
		}
		if run != nil && (next.proto != run[0].proto || int(next.number) > runEnd+1) {
			flush()
		}
		run = append(run, next)
		runEnd = max(runEnd, int(next.end()))
	}
	flush()

	slices.SortFunc(list, port.compare)
	return list
}

// withoutCoveredNames leaves out the flows to names that a pattern allows on the same port.
func (m *maker) withoutCoveredNames(s subject, flows []flow) []flow {
	var patterns []int
	for i, f := range flows {
		if types.NameMatch(f.to.name).IsPattern() && f.requests == nil {
			patterns = append(patterns, i)
		}
		if f.to.name == string(types.AnyName) {
			m.warnOf(s.workload, warnings.AnyOutsideHost, f.port.String(),
				`%s: it called more names than the history lists, so matchPattern: "*" lets it reach every outside host on %s; `+
					"replace that by the domains that it needs", s.workload, f.port)
		}
	}
	if patterns == nil {
		return flows
	}

	covers := func(pattern, f *flow) bool {
		wide, name := types.NameMatch(pattern.to.name), types.NameMatch(f.to.name)
		coversName := wide == types.AnyName || (name != types.AnyName && wide.Matches(name.Example()))
		return f.to.name != "" && wide != name && f.requests == nil && pattern.port.covers(f.port) && coversName
	}

	var kept []flow
	covered := map[string][]string{} // by pattern
	for _, f := range flows {
		isCovered := false
		for _, i := range patterns {
			if covers(&flows[i], &f) {
				isCovered = true
				covered[flows[i].to.name] = append(covered[flows[i].to.name], f.to.name)
			}
		}
		if !isCovered {
			kept = append(kept, f)
		}
	}

	notes := map[string]string{}
	for pattern, names := range covered {
		slices.Sort(names)
		notes[pattern] = pattern + " covers " + some(slices.Compact(names), 3)
	}
	for i, f := range kept {
		if note := notes[f.to.name]; note != "" {
			kept[i].seen = f.seen.withNote(note)
		}
	}
	return kept
}
