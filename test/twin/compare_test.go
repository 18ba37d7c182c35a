package twin

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// What is observed.
const (
	openFlows     = "open flows"
	newFlows      = "new flows"
	sourceAddress = "the source"
	portClass     = "the class of the source port"
	keptPort      = "the client's own source port"
	handshakes    = "complete handshakes"
	silence       = "the silence of a resolver"
	stalls        = "a worker's long wait for an empty connection"
)

// Results, beside the texts of errors.
const (
	works = "works"
	hangs = "hangs"

	clientAddress    = "the client's address"
	nodeAddress      = "a node's address"
	forwardedAddress = "the network address of a node's pods"
)

type subject struct {
	what, when string
	way        int
}

// describesSource reports whether the results say what the server saw of its client, and not whether a call worked.
func (s subject) describesSource() bool {
	return s.what == sourceAddress || s.what == portClass || s.what == keptPort
}

// observations has the different results for each subject.
type observations map[subject][]string

func (o observations) note(s subject, result string) {
	if !slices.Contains(o[s], result) {
		o[s] = append(o[s], result)
	}
}

func (o observations) add(more observations) {
	for s, results := range more {
		for _, result := range results {
			o.note(s, result)
		}
	}
}

func outcome(err error) string {
	errno, isErrno := errors.AsType[syscall.Errno](err)
	switch {
	case err == nil:
		return works
	case os.IsTimeout(err):
		return hangs
	case isErrno:
		return errno.Error()
	}
	return err.Error()
}

// difference is a result of Weir that plain Linux did not have.
type difference struct {
	*scenario
	subject
	mode  mode
	linux []string
	weir  string
}

func (d difference) String() string {
	return fmt.Sprintf("%s %s, by way %d (%s): %q, but on Linux %q", d.what, d.when, d.way+1, d.address(d.way), d.weir, d.linux)
}

// differences leaves out what has no result on plain Linux or hangs there, and, except in audit, what Weir does better.
func differences(s *scenario, m mode, linux, weir observations) (found []difference) {
	for subject, results := range weir {
		if subject.what == handshakes && onlyWorks(weir, subject) { // so the handshakes were rightly complete
			continue
		}
		for _, result := range results {
			if result == hangs && s.expectsDrops(m) {
				continue
			}
			judged := len(linux[subject]) > 0 && !slices.Contains(linux[subject], hangs)
			if want := withChance(s, m, subject, linux[subject]); judged && !slices.Contains(want, result) && (m.audits() || result != works) {
				found = append(found, difference{s, subject, m, want, result})
			}
		}
	}
	return found
}

func onlyWorks(seen observations, at subject) bool {
	return slices.Equal(seen[subject{newFlows, at.when, at.way}], []string{works})
}

// withChance adds the result that plain Linux has with other timing. kube-proxy leaves UDP flows with a removed last
// backend, and refuses them only once netfilter has forgotten them. A node's large IPv6 datagrams are lost
// whenever kube-proxy draws a backend behind a narrow path: the node learns the MTU for the Service's address, but
// fragments by its route to the backend.
func withChance(s *scenario, m mode, at subject, linux []string) []string {
	way := s.ways[at.way]
	byKubeProxy := m.hasKubeProxy() && way.balanced() && (m.audits() || !s.client.isPod())
	either := []string{errRemovedBackend.Error(), s.udpRefusal()}
	if byKubeProxy && s.event == allGo && s.transport != tcp && (slices.Contains(linux, either[0]) || slices.Contains(linux, either[1])) {
		return slices.Concat(linux, either)
	}
	if byKubeProxy && s.client.isNode() && s.family == 1 && s.transport != tcp && s.size > safeDatagram && s.hasNarrowBackend() {
		return slices.Concat(linux, []string{hangs})
	}
	if byKubeProxy && s.mayStallAtOwnPort(way) {
		return slices.Concat(linux, []string{hangs}, map[bool][]string{true: {syscall.EADDRNOTAVAIL.Error()}}[s.bound])
	}
	return linux
}

// udpRefusal returns what the client notices when kube-proxy refuses its datagram.
func (s *scenario) udpRefusal() string {
	switch {
	case s.client.isNode():
		return syscall.EPERM.Error()
	case s.transport == unconnectedUDP: // the kernel reports no ICMP error to such a socket
		return hangs
	}
	return syscall.ECONNREFUSED.Error()
}

// mayStallAtOwnPort reports whether a node sends full segments by its own node port, with a backend behind a narrow path.
// On plain Linux, the first connection that draws that backend hangs, and keeps its port if that is bound. Later ones work.
// The replays cannot show this for each flow, because they run in one round and share the MTU that the first has learned.
func (s *scenario) mayStallAtOwnPort(by way) bool {
	isOwnPort := s.client == nodes[0] && by == nodePort1 || s.client == nodes[1] && by == nodePort2
	return isOwnPort && s.transport == tcp && s.size > safeDatagram && s.hasNarrowBackend()
}

func (s *scenario) hasNarrowBackend() bool {
	return slices.Contains(s.backends, narrow) || slices.Contains(s.backends, vpn)
}

func (d difference) replacesNodeAddress(by ...string) bool {
	return d.what == sourceAddress && slices.Contains(d.linux, nodeAddress) && slices.Contains(by, d.weir)
}

// fromNodeSocket reports whether the socket hooks choose the backend.
func (d difference) fromNodeSocket() bool { return d.client.isNode() && !d.mode.hasKubeProxy() }

// intended has the differences of docs/services.md by their names there; nil: no scenario meets it.
var intended = map[string]func(difference) bool{
	"Less masquerading": func(d difference) bool {
		mustMasquerade := d.callsOtherNode() && slices.Contains(d.mode.flags, "--routing=vxlan") && !slices.Contains(d.mode.flags, encrypted)
		return d.replacesNodeAddress(clientAddress) && !mustMasquerade
	},
	"Forwarded clients": func(d difference) bool { return d.replacesNodeAddress(forwardedAddress) },
	"Hairpin source":    func(d difference) bool { return d.replacesNodeAddress("169.254.42.1", "fd57:6569:72::1") },
	"No backend left": func(d difference) bool {
		// On Linux the removed backend still gets the datagrams, and either answers or is silent.
		refusedForSilence := d.what == silence && d.weir == "false" && d.when == eventPhase && d.ways[d.way].balanced()
		return d.event == allGo && d.transport != tcp && (slices.Contains(d.linux, errRemovedBackend.Error()) || refusedForSilence)
	},
	"Errors on the node": func(d difference) bool {
		return d.fromNodeSocket() && d.weir == syscall.ECONNREFUSED.Error() && slices.Contains(d.linux, syscall.EPERM.Error()) ||
			d.fromNodeSocket() && d.weir == syscall.EPERM.Error() && slices.Contains(d.linux, syscall.ECONNREFUSED.Error())
	},
	"One port for two addresses, with a node's process": func(d difference) bool {
		sharesPort := len(d.ways) > 1 && (d.bound || d.transport == unconnectedUDP)
		toNodeSocket := !d.mode.hasKubeProxy() && d.backends[0].isNode() && slices.ContainsFunc(d.ways, func(w way) bool { return w.balanced() && w != clusterIP })
		switch {
		case !sharesPort || d.describesSource():
			return false
		case d.transport == tcp:
			return d.fromNodeSocket() && d.weir == syscall.EADDRNOTAVAIL.Error()
		case d.transport == connectedUDP: // the other socket gets the answer, or this one its refusal
			return (d.fromNodeSocket() || toNodeSocket) && d.weir == hangs || d.fromNodeSocket() && d.event == allGo && d.weir == syscall.EPERM.Error()
		}
		return (d.fromNodeSocket() || toNodeSocket) && d.weir == errOtherAddress.Error()
	},
	"Dead servers under HTTP and TLS rules": func(d difference) bool {
		way := d.ways[d.way]
		fromOutside := d.client.node == 0 || d.client.isNode() && way.balanced() && way != clusterIP
		return fromOutside && slices.Contains([]condition{refusing, silent, dying}, d.condition) && (d.rule == httpRule || d.rule == tlsRule) && !d.describesSource()
	},
	"One port for two addresses, beside portmap": nil,
	"Swapped fragments":                          nil,
	"Foreign sources":                            nil,
}

// intention returns the name under which the manual lists the difference; empty: it is a fault.
func (d difference) intention() string {
	for name, covers := range intended {
		if covers != nil && !d.mode.audits() && covers(d) {
			return name
		}
	}
	return ""
}

func TestTheManualListsExactlyTheIntendedDifferences(t *testing.T) {
	page, err := os.ReadFile("../../docs/services.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Differences from plain Linux\n")
	section, _, _ = strings.Cut(section, "\n## ")

	var listed []string
	for _, item := range regexp.MustCompile(`(?m)^- \*\*(.*?)\.\*\*`).FindAllStringSubmatch(section, -1) {
		listed = append(listed, item[1])
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(intended)), listed)
}

func TestOnlyWhatIsWorseThanOnLinuxIsAFault(t *testing.T) {
	const refused = "connection refused"
	for _, c := range []struct {
		what, linux, weir string
		fault             bool
	}{
		{newFlows, works, hangs, true}, {newFlows, works, refused, true}, {newFlows, refused, hangs, true},
		{newFlows, refused, refused, false}, {newFlows, refused, works, false}, {newFlows, hangs, refused, false},
		{sourceAddress, clientAddress, forwardedAddress, true}, {sourceAddress, nodeAddress, clientAddress, false},
	} {
		s := subject{what: c.what}
		found := differences(&scenario{client: pods[0], backends: pods[1:], ways: []way{clusterIP}}, weirModes[0], observations{s: {c.linux}}, observations{s: {c.weir}})
		require.Equal(t, c.fault, len(found) == 1 && found[0].intention() == "", "%+v", c)
	}
}

func TestALargeDatagramOfANodeMayBeLostButNotFailOtherwise(t *testing.T) {
	s := &scenario{client: nodes[0], backends: []host{pods[0], narrow}, ways: []way{clusterIP}, family: 1, transport: connectedUDP, size: safeDatagram + 1}
	at := subject{what: newFlows}
	compare := func(weir string) []difference {
		return differences(s, mode{kubeProxy: iptables}, observations{at: {works}}, observations{at: {weir}})
	}

	require.Empty(t, compare(hangs))
	require.Len(t, compare(syscall.ECONNREFUSED.Error()), 1)

	s.size = safeDatagram
	require.Len(t, compare(hangs), 1)
}

func TestOnlyANodesOwnPortMayStallOnTheWayToTheVPN(t *testing.T) {
	s := &scenario{client: nodes[1], backends: []host{pods[0], vpn}, ways: []way{nodePort2, nodePort1, clusterIP}, transport: tcp, size: 20_000}
	compare := func(m mode, way int) []difference {
		at := subject{what: newFlows, way: way}
		return differences(s, m, observations{at: {works}}, observations{at: {hangs}})
	}

	require.Empty(t, compare(mode{kubeProxy: iptables}, 0))
	require.Len(t, compare(mode{kubeProxy: iptables}, 1), 1)
	require.Len(t, compare(mode{kubeProxy: iptables}, 2), 1)
	require.Len(t, compare(mode{}, 0), 1, "without kube-proxy, Weir chooses the backend")
}
