package twin

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// testPolicy isolates the pods with a label in one direction.
type testPolicy struct {
	name           string
	cilium, egress bool
	subject        string // key=value
	allow, deny    []testRule
}

// testRule has peers as key=value, entities and CIDRs. Without ports it matches all.
type testRule struct {
	peers []string
	ports []uint16
}

type object = map[string]any

func drawPolicies(r *rand.Rand, podLabels []string) (all []testPolicy) {
	for i := range 3 + r.IntN(3) {
		p := testPolicy{name: fmt.Sprint("p", i), cilium: r.IntN(2) == 0, egress: r.IntN(3) == 0, subject: oneOf(r, podLabels...)}
		draw := func() testRule {
			peer := oneOf(r, oneOf(r, podLabels...), oneOf(r, "0.0.0.0/0", "::/0", "198.18.1.0/24", "fd00:18:1::/64", "198.19.0.0/24"))
			if p.cilium && r.IntN(2) == 0 {
				peer = oneOf(r, "world", "host", "remote-node", "cluster")
			}
			return testRule{[]string{peer}, oneOf(r, nil, []uint16{serverPort}, []uint16{80})}
		}
		for range 1 + r.IntN(2) {
			p.allow = append(p.allow, draw())
		}
		if p.cilium && r.IntN(3) == 0 {
			p.deny = append(p.deny, draw())
		}
		all = append(all, p)
	}
	return all
}

func selectorOf(label string) object {
	key, value, _ := strings.Cut(label, "=")
	return object{"matchLabels": object{key: value}}
}

func (p testPolicy) object() object {
	section, way, kind := "ingress", "from", "Ingress"
	if p.egress {
		section, way, kind = "egress", "to", "Egress"
	}
	spec := object{"podSelector": selectorOf(p.subject), "policyTypes": []string{kind}}
	o := object{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": object{"name": p.name, "namespace": "default"}}
	if p.cilium {
		o["apiVersion"], o["kind"], spec = "cilium.io/v2", "CiliumNetworkPolicy", object{"endpointSelector": selectorOf(p.subject)}
	}
	for section, rules := range map[string][]testRule{section: p.allow, section + "Deny": p.deny} {
		for _, r := range rules {
			appendTo(spec, section, r.object(p.cilium, way))
		}
	}
	o["spec"] = spec
	return o
}

func appendTo(o object, key string, value any) {
	list, _ := o[key].([]any)
	o[key] = append(list, value)
}

func (r testRule) object(cilium bool, way string) object {
	o := object{}
	for _, peer := range r.peers {
		switch isLabel := strings.Contains(peer, "="); {
		case !cilium && isLabel:
			appendTo(o, way, object{"podSelector": selectorOf(peer)})
		case !cilium:
			appendTo(o, way, object{"ipBlock": object{"cidr": peer}})
		case isLabel:
			appendTo(o, way+"Endpoints", selectorOf(peer))
		case strings.Contains(peer, "/"):
			appendTo(o, way+"CIDR", peer)
		default:
			appendTo(o, way+"Entities", peer)
		}
	}
	for _, port := range r.ports {
		if cilium {
			appendTo(o, "toPorts", object{"ports": []object{{"port": fmt.Sprint(port), "protocol": "TCP"}}})
		} else {
			appendTo(o, "ports", object{"port": port})
		}
	}
	return o
}

func objectsOf(policies []testPolicy) (all []object) {
	for _, p := range policies {
		all = append(all, p.object())
	}
	return all
}

// edited does what the text of a change of rules says. peerOf turns its words for a peer into one of a testRule.
func edited(policies []testPolicy, text string, peerOf func(string) string) []testPolicy {
	find := func(pattern string) string {
		return append(regexp.MustCompile(pattern).FindStringSubmatch(text), "", "")[1]
	}
	number, _ := strconv.Atoi(find(`Policy default/p(\d+)`))
	index, _ := strconv.Atoi(find(`gress\[(\d+)\]`))
	port, _ := strconv.ParseUint(find(` (\d+)/TCP`), 10, 16)
	policies = slices.Clone(policies)
	p := &policies[number]
	p.allow = slices.Clone(p.allow)
	if peer := find(`^with a rule .* for (.*) on `); peer != "" {
		p.allow = append(p.allow, testRule{[]string{peerOf(peer)}, []uint16{uint16(port)}})
	} else if strings.HasPrefix(text, "without ") {
		p.deny = nil
	} else if r, peer := &p.allow[index], find(`^with (.*) among the peers`); peer != "" {
		r.peers = append(slices.Clip(r.peers), peerOf(peer))
	} else {
		r.ports = append(slices.Clip(r.ports), uint16(port))
	}
	return policies
}
