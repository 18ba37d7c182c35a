package faults

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weirnet/weir/cli/lab"
)

// The operations of a script. POD is a number below podCount.
//
//	add POD, del POD                   CNI ADD and DEL
//	label POD APP, port POD NUMBER     change the Pod object: its label, its named port
//	remote ADDRESS|none                give the pod of another node an address, or delete it
//	role a|b|c|none                    the node's label for a host policy; none: neither exists
//	deny-response none|reject          a setting that changes at run time
//	policy NAME APP DIRECTION PEER PORT, unpolicy NAME
//	mode POD MODE, audit POD true|false
//	restart MODE, kill, reboot         restart stops the agent gently, and sets the node's mode
//	break NAME, away, back             garbage in a file; the whole folder goes and comes
//	drift KIND POD                     see drifts
//	down OPERATION                     the operation happens while the agent is dead
//	arm kill|fail N POINT              once, at the N-th hit from now on
//	plant N POINT                      the step is silently left out at every N-th hit
//
// Each neighbour lists more operations.

const podCount = 5

// An end is a pod, or an outside host after the pods. The node is the last end; it only receives.
const (
	nodeEnd  = podCount + 2
	endCount = nodeEnd + 1
)

var (
	apps  = []string{"a", "b", "c"}
	modes = []string{"default", "always", "never"}
	ports = []int{1001, 1002}
	// The name of a policy tells its source and its verdict. The last two need a neighbour.
	policyNames = [...]string{"file-0", "file-1", "file-deny", "api-0", "api-1", "api-deny", "dns", "kube"}
)

// address returns the address of an end in family 0 (IPv4) or 1.
func address(end, family int) netip.Addr {
	if end == nodeEnd {
		return lab.NodeAddr(address(podCount, family))
	}
	if end < podCount {
		return netip.MustParseAddr(fmt.Sprintf([]string{"10.78.0.%d", "fd00:78::%x"}[family], 10+end))
	}
	return netip.MustParseAddr(fmt.Sprintf([]string{"198.51.100.%d", "2001:db8:7::%x"}[family], []int{7, 200}[end-podCount]))
}

// block is a prefix with an optional exception.
type block struct{ cidr, except string }

// blocks are the peers that are made of prefixes. The other peers are "any", an app, and "even":
// pods with an even number, by a label that identities have only while a policy names it.
var blocks = map[string][]block{
	"wide":   {{cidr: "198.51.100.0/24"}, {cidr: "2001:db8:7::/120"}},
	"narrow": {{cidr: "198.51.100.0/25"}, {cidr: "2001:db8:7::/121"}},
	"holed":  {{"198.51.100.0/24", "198.51.100.0/25"}, {"2001:db8:7::/120", "2001:db8:7::/121"}},
	"pods":   {{cidr: "10.78.0.8/30"}, {cidr: "fd00:78::8/126"}},
	"others": {{"0.0.0.0/0", "10.78.0.8/30"}, {"::/0", "fd00:78::8/126"}},
	"many-1": singles(1, 3, 5, 7, 9),
	"many-2": singles(2, 4, 6, 8, 200),
}

func singles(numbers ...int) (out []block) {
	for _, n := range numbers {
		out = append(out, block{cidr: fmt.Sprintf("198.51.100.%d/32", n)}, block{cidr: fmt.Sprintf("203.0.113.%d/32", n)})
	}
	return out
}

func (b block) contains(a netip.Addr) bool {
	return netip.MustParsePrefix(b.cidr).Contains(a) && (b.except == "" || !netip.MustParsePrefix(b.except).Contains(a))
}

type pod struct {
	attached, audit bool
	app, mode       string
	named           int // the port with the name "named"
}

// policy has one rule. The zero value is no policy.
type policy struct{ app, direction, peer, port string }

// world is the model. It shares no code with the agent.
type world struct {
	pods     [podCount]pod
	policies [len(policyNames)]policy
	broken   [len(policyNames)]bool // the file is garbage; its last good version counts
	away     bool                   // the folder is missing; all its last good versions count
	mode     string
	remote   netip.Addr // of a pod on another node; it sends no packets

	published    netip.Addr // likewise, but in the shared store
	role         string     // of the node
	denyResponse string
	resolved     bool // the name in the policy "dns" has the IPv4 address of the first outside host
}

func (w *world) policy(name string) policy { return w.policies[slices.Index(policyNames[:], name)] }

func newWorld() world {
	w := world{mode: "default", role: "none", denyResponse: "none"}
	for i := range w.pods {
		w.pods[i] = pod{app: apps[i%2], mode: "node", named: ports[0]}
	}
	return w
}

func number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		panic(fmt.Sprintf("the script has %q in place of a number", word))
	}
	return n
}

func byAPI(name string) bool  { return strings.HasPrefix(name, "api") }
func byFile(name string) bool { return !byAPI(name) && name != "kube" }
func denies(name string) bool { return strings.HasSuffix(name, "deny") }

// writesFile reports whether an operation needs the folder.
func writesFile(op []string) bool {
	return slices.Contains([]string{"label", "port", "remote", "role", "break", "away"}, op[0]) || strings.HasSuffix(op[0], "policy") && byFile(op[1])
}

func byNeighbour(op []string) bool {
	return slices.Contains([]string{"publish", "forget-prefixes", "resolve", "stop-proxy"}, op[0]) || slices.Contains(op, "kube")
}

// after returns the world after an operation. Operations that are not possible are skipped, so
// that every part of a script is a script too.
func (w world) after(op []string) (_ world, possible bool) {
	if w.away && writesFile(op) {
		return w, false
	}
	possible = true
	switch op[0] {
	case "add", "del":
		p := &w.pods[number(op[1])]
		possible, p.attached = p.attached == (op[0] == "del"), op[0] == "add"
	case "label":
		w.pods[number(op[1])].app = op[2]
	case "port":
		w.pods[number(op[1])].named = number(op[2])
	case "remote":
		w.remote, _ = netip.ParseAddr(op[1])
	case "publish":
		w.published, _ = netip.ParseAddr(op[1])
	case "role":
		w.role = op[1]
	case "deny-response":
		w.denyResponse = op[1]
	case "resolve":
		w.resolved = true
	case "mode", "audit":
		p := &w.pods[number(op[1])]
		if possible = p.attached; possible && op[0] == "mode" {
			p.mode = op[2]
		} else if possible {
			p.audit = op[2] == "true"
		}
	case "policy":
		i := slices.Index(policyNames[:], op[1])
		w.policies[i], w.broken[i] = policy{op[2], op[3], op[4], op[5]}, false
	case "unpolicy":
		i := slices.Index(policyNames[:], op[1])
		possible = w.policies[i] != policy{} || w.broken[i]
		w.policies[i], w.broken[i] = policy{}, false
	case "break":
		w.broken[slices.Index(policyNames[:], op[1])] = true
	case "away", "back":
		possible, w.away = w.away == (op[0] == "back"), op[0] == "away"
	case "restart":
		w.mode = op[1]
	case "reboot":
		for i := range w.pods {
			w.pods[i].attached = false
		}
	case "drift":
		possible = w.pods[number(op[2])].attached
	}
	return w, possible
}

// flow is a stream of datagrams between two ends.
type flow struct{ from, to, family, port int }

func (f flow) String() string {
	return fmt.Sprintf("%s -> %s", address(f.from, f.family), netip.AddrPortFrom(address(f.to, f.family), uint16(f.port)))
}

func (w *world) connects(f flow) bool {
	if f.from == nodeEnd || f.to == nodeEnd {
		return f.from == podCount
	}
	return (f.from >= podCount || w.pods[f.from].attached) && (f.to >= podCount || w.pods[f.to].attached)
}

// verdicts reports whether the source's egress and the destination's ingress allow a flow.
func (w *world) verdicts(f flow) (egress, ingress bool) {
	return w.allows("egress", f.from, f.to, f), w.allows("ingress", f.to, f.from, f)
}

func (w *world) allows(direction string, subject, peer int, f flow) bool {
	if subject == nodeEnd {
		return w.role == "none" || w.role == "b" || w.role == "a" && f.port == ports[0]
	}
	if subject >= podCount {
		return true
	}
	p := w.pods[subject]
	if p.mode == "node" {
		p.mode = w.mode
	}
	if p.audit || p.mode == "never" {
		return true
	}
	isolated, allowed := p.mode == "always", false
	for i, rule := range w.policies {
		if rule.app != p.app || rule.direction != direction {
			continue
		}
		deny := denies(policyNames[i])
		matches := w.isPeer(rule.peer, peer, f.family, deny) &&
			(rule.port == "any" || rule.port == strconv.Itoa(f.port) || rule.port == "named" && f.to < podCount && w.pods[f.to].named == f.port)
		matches = matches || policyNames[i] == "dns" && w.resolved && peer == podCount && f.family == 0
		if deny && matches {
			return false
		}
		isolated, allowed = isolated || !deny, allowed || matches
	}
	return allowed || !isolated
}

// unsettled reports whether the prefixes in a pod's egress policy may change on the way to another
// world, without an order with the swap of the policy. A named port stands for the prefixes of
// pods, which may change meanwhile or after a restart; see the limits in DESIGN.md.
func (w *world) unsettled(next *world, subject int, restarts bool) bool {
	for i := range w.policies {
		changed := restarts && w.policies[i] != next.policies[i] || w.pods != next.pods
		for _, p := range []policy{w.policies[i], next.policies[i]} {
			if changed && p.port == "named" && p.direction == "egress" && subject < podCount && (p.app == w.pods[subject].app || p.app == next.pods[subject].app) {
				return true
			}
		}
	}
	return false
}

// isPeer reports whether a peer matches an end. The prefixes of a Cilium policy match no pods.
func (w *world) isPeer(peer string, end, family int, cilium bool) bool {
	if list, ok := blocks[peer]; ok {
		return (end >= podCount || !cilium) && slices.ContainsFunc(list, func(b block) bool { return b.contains(address(end, family)) })
	}
	return peer == "any" || end < podCount && (peer == w.pods[end].app || peer == "even" && end%2 == 0)
}

// prefixes returns the prefixes that policies name.
func (w *world) prefixes() map[string]bool {
	named := map[string]bool{}
	for _, p := range w.policies {
		for _, b := range blocks[p.peer] {
			named[b.cidr], named[b.except] = true, true
		}
	}
	delete(named, "")
	return named
}

type (
	object = map[string]any
	list   = []any
)

func document(version, kind string, metadata, spec object) string {
	metadata["namespace"] = "x"
	text, err := json.Marshal(object{"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})
	if err != nil {
		panic(err)
	}
	return "---\n" + string(text) + "\n"
}

func podName(i int) string { return fmt.Sprint("p", i) }

func (w *world) podsYAML() (text string) {
	for i, p := range w.pods {
		text += document("v1", "Pod", object{"name": podName(i), "labels": object{"app": p.app, "pod-template-hash": fmt.Sprint("h", i%2)}},
			object{"containers": list{object{"name": "c", "image": "i", "ports": list{object{"name": "named", "protocol": "UDP", "containerPort": p.named}}}}})
	}
	if w.remote.IsValid() {
		text += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {namespace: x, name: remote}, spec: {nodeName: other, containers: []}, status: {podIP: %s}}\n", w.remote)
	}
	if w.role != "none" {
		text += fmt.Sprintf("---\n{apiVersion: v1, kind: Node, metadata: {name: box, labels: {role: %s}}}\n", w.role) + hostPolicy
	}
	return text
}

const hostPolicy = `---
apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: host}
specs:
- {nodeSelector: {}, ingress: [{}]}
- {nodeSelector: {matchLabels: {role: a}}, ingress: [{toPorts: [{ports: [{port: "1001", protocol: UDP}]}]}]}
- {nodeSelector: {matchLabels: {role: b}}, ingress: [{fromEntities: [all]}]}
`

func selector(peer string) object {
	if peer == "even" {
		return object{"matchLabels": object{"pod-template-hash": "h0"}}
	}
	return object{"matchLabels": object{"app": peer}}
}

func kindOf(name string) string {
	if denies(name) || name == "dns" {
		return "CiliumNetworkPolicy"
	}
	return "NetworkPolicy"
}

func (p policy) yaml(name string) string {
	side, rule := map[string]string{"ingress": "from", "egress": "to"}[p.direction], object{}
	if kindOf(name) == "CiliumNetworkPolicy" {
		return document("cilium.io/v2", kindOf(name), object{"name": name}, p.ciliumSpec(name, side))
	}
	var peers list
	for _, b := range blocks[p.peer] {
		peers = append(peers, object{"ipBlock": b.object()})
	}
	if peers == nil && p.peer != "any" {
		peers = list{object{"podSelector": selector(p.peer)}}
	}
	if peers != nil {
		rule[side] = peers
	}
	if p.port == "named" {
		rule["ports"] = list{object{"protocol": "UDP", "port": p.port}}
	} else if p.port != "any" {
		rule["ports"] = list{object{"protocol": "UDP", "port": number(p.port)}}
	}
	return document("networking.k8s.io/v1", kindOf(name), object{"name": name},
		object{"podSelector": selector(p.app), "policyTypes": list{strings.ToUpper(p.direction[:1]) + p.direction[1:]}, p.direction: list{rule}})
}

func (p policy) ciliumSpec(name, side string) object {
	toPorts := object{"ports": list{object{"protocol": "UDP", "port": p.port}}}
	if name == "dns" { // with a port that no flow has, it only isolates
		toPorts["rules"] = object{"dns": list{object{"matchPattern": "*"}}}
		return object{"endpointSelector": selector(p.app), "egress": list{
			object{"toEndpoints": list{selector(p.peer)}, "toPorts": list{toPorts}}, object{"toFQDNs": list{object{"matchName": "example.test"}}}}}
	}
	rule := object{side + "Endpoints": list{selector(p.peer)}}
	if p.peer == "any" {
		rule = object{side + "Entities": list{"all"}}
	} else if blocks[p.peer] != nil {
		var set list
		for _, b := range blocks[p.peer] {
			set = append(set, b.object())
		}
		rule = object{side + "CIDRSet": set}
	}
	if p.port != "any" {
		rule["toPorts"] = list{toPorts}
	}
	return object{"endpointSelector": selector(p.app), "enableDefaultDeny": object{p.direction: false}, p.direction + "Deny": list{rule}}
}

func (b block) object() object {
	if b.except == "" {
		return object{"cidr": b.cidr}
	}
	return object{"cidr": b.cidr, "except": list{b.except}}
}
