package simulate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// dictionary gives equal texts equal numbers, from 1.
type dictionary map[string]int

func (d dictionary) of(text string) int {
	n, ok := d[text]
	if !ok {
		n = len(d) + 1
		d[text] = n
	}
	return n
}

// sharedDictionary is a dictionary for several goroutines.
type sharedDictionary struct {
	mu    sync.Mutex
	texts dictionary
}

func (d *sharedDictionary) of(text string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.texts.of(text)
}

// appendInts adds a list to a key, so that different lists give different keys.
func appendInts(key []byte, list ...int) []byte {
	key = binary.AppendUvarint(key, uint64(len(list)))
	for _, n := range list {
		key = binary.AppendUvarint(key, uint64(n))
	}
	return key
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

func sortedSet(list []int) []int {
	slices.Sort(list)
	return slices.Compact(list)
}

// class stands for all ends that the policies of a cluster cannot tell apart: the same
// policies govern them, and the same selectors of peers match them.
type class struct {
	End                   // any one of them
	selectors []int       // that match; sorted, beginning with everybody
	traits    int         // everything else that matters: named ports, node, being the host
	rules     [2]*ruleSet // by direction; nil if it is not judged
	seen      [2]*class   // of a node: its class for the pods of other nodes, and for its own
	remote    *class      // of the local node, if nodes are judged: its class for other nodes
	stranger  *class      // its class for the clusters that take it for an outside address; nil: none does
}

// absent is the old class of a new pod, and of a pod's new address family.
var absent = &class{}

// everybody is the selector of rules that match every peer.
const everybody = 0

// peerList identifies the peers of a rule; copies of the rule share them.
type peerList struct {
	first *types.Peer
	n     int
}

// classifier sorts the ends of a cluster into classes. A selector is the number of a
// label selector, or of all blocks of one rule together.
type classifier struct {
	*Cluster
	words     *sharedDictionary       // shared by the clusters that are compared
	portNames map[types.NamedPort]int // numbers the names that rules use; also shared
	nodes     map[string]bool         // that a host stands for
	selectors map[peerList][]int
	used      map[int]bool    // all selectors
	inhabited map[string]bool // see hasPod
	matching  map[identity.NumericIdentity][]int
	governing map[identity.NumericIdentity]int // equal for pods that the same policies select
	ruleSets  map[[2]int][2]*ruleSet           // by governing and named ports
	classes   map[string]*class
	hasTLS    bool                 // such rules tell outside servers from others
	hasL7     bool                 // a rule has an L7 part
	matches   []policy.Match       // memory for judge
	last      [families]classified // the next pod is often a replica
}

// classified is an end with its class.
type classified struct {
	End
	class *class
}

// newClassifiers returns one classifier per cluster. Their numbers can be compared.
func newClassifiers(clusters ...*Cluster) []*classifier {
	words, portNames := &sharedDictionary{texts: dictionary{}}, map[types.NamedPort]int{}
	var out []*classifier
	var beside sync.WaitGroup
	defer beside.Wait()
	judgesNodes := slices.ContainsFunc(clusters, func(c *Cluster) bool { return c.judgesNodes })
	for _, cluster := range clusters {
		cluster.judgesNodes = judgesNodes      // so that the first host policy shows as a change
		cluster.Index = cluster.indexOn(false) // the other host is servingHost
		c := &classifier{Cluster: cluster, words: words, portNames: portNames, nodes: map[string]bool{},
			selectors: map[peerList][]int{}, used: map[int]bool{}, matching: map[identity.NumericIdentity][]int{},
			governing: map[identity.NumericIdentity]int{},
			ruleSets:  map[[2]int][2]*ruleSet{}, classes: map[string]*class{}, inhabited: map[string]bool{}}
		beside.Go(c.govern)
		for _, h := range c.world.Hosts {
			if h.Node != "" {
				c.nodes[h.Node] = true
			}
		}
		for _, p := range c.world.Policies {
			for j := range p.Rules {
				c.selectorsOf(p.Rules[j].Peers)
				c.hasL7 = c.hasL7 || p.Rules[j].L7 != nil
				c.hasTLS = c.hasTLS || p.Rules[j].L7 != nil && p.Rules[j].L7.Parser == types.ParserTLS
				for _, name := range namesOf(p.Rules[j].Ports) {
					portNames[name] = cmp.Or(portNames[name], len(portNames)+1)
				}
			}
		}
		out = append(out, c)
	}
	return out
}

func namesOf(ports []types.Port) (out []types.NamedPort) {
	for _, p := range ports {
		if p.Name != "" {
			out = append(out, types.NamedPort{Name: p.Name, Proto: p.Proto})
		}
	}
	return out
}

// selectorsOf returns the selectors of a rule's peers.
func (c *classifier) selectorsOf(peers []types.Peer) []int {
	if peers == nil || slices.ContainsFunc(peers, policy.IsWildcard) {
		return []int{everybody}
	}
	if len(peers) == 0 {
		return nil
	}
	list := peerList{&peers[0], len(peers)}
	out, ok := c.selectors[list]
	if ok {
		return out
	}
	var blocks []types.Peer
	for _, p := range peers {
		if p.CIDR != nil {
			blocks = append(blocks, p)
		} else {
			out = append(out, c.selector(p))
		}
	}
	if blocks != nil {
		out = append(out, c.selector(blocks...))
	}
	c.selectors[list] = out
	return out
}

// selector numbers the union of peers, and notes it at the identities that it matches.
func (c *classifier) selector(peers ...types.Peer) int {
	keys := make([]string, len(peers))
	for i, p := range peers {
		keys[i] = policy.PeerKey(p)
	}
	n := c.words.of(strings.Join(keys, " "))
	if c.used[n] {
		return n
	}
	c.used[n] = true
	for _, p := range peers {
		if p.Labels != nil && p.Labels.Matches(identity.HostLabels(true)) {
			c.matching[servingHost] = append(c.matching[servingHost], n)
		}
		ids, _ := c.Index.Matches(p)
		for _, id := range ids {
			c.matching[id] = append(c.matching[id], n)
		}
	}
	return n
}

// classOf returns the class of an end.
func (c *classifier) classOf(e End) *class {
	last := &c.last[e.family()]
	replica := e.Pod && last.Pod && e.Identity == last.Identity && e.Prefix == last.Prefix && e.Node == last.Node && maps.Equal(e.NamedPorts, last.NamedPorts)
	if replica && c.world.isMesh() {
		replica = c.longest(e.Addr, false) == c.longest(last.Addr, false)
	}
	if !replica {
		*last = classified{e, c.classify(e)}
	}
	return last.class
}

func (c *classifier) classify(e End) *class {
	node, subject := e.Node, [2]int{}
	if e.Pod {
		subject = [2]int{c.governing[e.Identity], c.portsOf(e)}
		if len(c.nodes) == 0 {
			node = ""
		} else if node != "" && !c.nodes[node] {
			node = "an unlisted node" // Seen treats all of them alike
		}
	} else {
		e.NamedPorts = nil // rules cannot name the ports of a node
		if c.judges(e) {
			subject[0] = -c.words.of(e.Subject.Key())
		}
	}
	strangerTo := c.world.strangerTo(e)
	if c.world.isMesh() {
		node = fmt.Sprintf("%q %q %q", node, e.Cluster, strangerTo)
	}
	traits := c.words.of(string(appendInts(nil, subject[1], bit(e.Identity == identity.ReservedHost), bit(c.hasTLS && e.Labels.HasWorld()))) + node)
	who := e.Identity
	if e.isServingHost() {
		who = servingHost
	}
	selectors := sortedSet(slices.Concat([]int{everybody}, c.matching[who], c.matching[e.Prefix]))
	var seen [2]*class
	key := appendInts(appendInts(nil, subject[0], traits), selectors...)
	if !e.Pod && e.Node != "" {
		for i, from := range []string{"another node", e.Node} {
			as := Seen(e, from)
			as.Node, as.Subject = "", nil
			seen[i] = c.classOf(as)
			key = appendInts(key, seen[i].selectors...)
		}
	}
	var stranger *class
	if strangerTo != nil {
		stranger = c.classify(c.asStranger(e))
		key = appendInts(key, stranger.selectors...)
	}
	if known := c.classes[string(key)]; known != nil {
		return known
	}
	rules, ok := c.ruleSets[subject]
	if c.judges(e) && !ok {
		rules = [2]*ruleSet{types.Ingress: c.newRuleSet(e, types.Ingress), types.Egress: c.newRuleSet(e, types.Egress)}
		c.ruleSets[subject] = rules
	}
	out := &class{End: e, selectors: selectors, traits: traits, rules: rules, seen: seen, stranger: stranger}
	if c.judgesNodes && e.Identity == identity.ReservedHost {
		out.remote = c.classify(asRemoteNode(e))
	}
	c.classes[string(key)] = out
	return out
}

// govern fills governing and inhabited, and resolves each list of policies for its first pod. It uses
// neither words nor selectors, so it can run while they are numbered.
func (c *classifier) govern() {
	place, lists := make(map[*types.Policy]int, len(c.world.Policies)), dictionary{}
	for i, p := range c.world.Policies {
		place[p] = i
	}
	for _, p := range c.world.Policies {
		if p.Nodes {
			c.inhabited[p.Subject.Key()] = slices.ContainsFunc(c.world.Hosts, func(h Host) bool { return p.Selects(h.Subject) })
		}
	}
	for _, pod := range c.world.Pods {
		ends := c.byName[pod.Name]
		if len(ends) == 0 || c.governing[ends[0].Identity] != 0 {
			continue
		}
		e, known := ends[0], len(lists)
		list := []int{bit(e.Labels.HasReserved(labels.NameInit))} // isolated without a policy
		for _, p := range c.subjects.Candidates(e.Labels) {
			if p.Subject.Matches(e.Labels) {
				list, c.inhabited[p.Subject.Key()] = append(list, place[p]), true
			}
		}
		if c.governing[e.Identity] = lists.of(string(appendInts(nil, list...))); len(lists) > known {
			c.Policy(e)
		}
	}
}

// portsOf returns a number that is equal for pods that agree on the port names of rules.
func (c *classifier) portsOf(e End) int {
	var list []int
	for name, number := range e.NamedPorts {
		if n, used := c.portNames[name]; used {
			list = append(list, n<<16|int(number))
		}
	}
	return c.words.of(string(appendInts(nil, sortedSet(list)...)))
}
