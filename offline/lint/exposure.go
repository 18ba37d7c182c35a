package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// private are the blocks that the internet does not route.
var private = func() (out []netip.Prefix) {
	for _, s := range strings.Fields("10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.168.0.0/16 224.0.0.0/3 fc00::/7 fe80::/10 ff00::/8") {
		out = append(out, netip.MustParsePrefix(s))
	}
	return out
}()

// worlds are the labels of addresses outside the cluster.
var worlds = []labels.LabelArray{
	{labels.Reserved(labels.NameWorld)}, {labels.Reserved(labels.NameWorldIPv4)}, {labels.Reserved(labels.NameWorldIPv6)},
}

// exposure reports the rules that allow connections with the internet, each rule once. seen holds
// those that an earlier part has too.
func (l *linter) exposure(p part, seen map[string]bool) {
	for _, r := range p.rules {
		if r.Verdict != types.Allow || l.idle[r] || r.Ports != nil && len(r.Ports) == 0 || onlyDNS(r) {
			continue
		}
		who, everybody := publicPeers(r)
		if who == "" || seen[r.Ref.Key()] {
			continue
		}
		seen[r.Ref.Key()] = true
		path, word := p.rulePath(r), "from"
		if r.Direction == types.Egress {
			word = "to"
		}
		if l.reported(p, path+"."+word) { // an empty list, which has its own code
			continue
		}
		ports, everyPort := describePorts(r.Ports)
		pods, everyPod := describeSubject(p)
		code := OpenToOutside
		if everybody && r.Direction == types.Ingress && (everyPort || everyPod) {
			code = OpenToWorld
		}
		l.report(p, code, path, "narrow the rule, or confirm it with the annotation "+IgnoreAnnotation+": "+code.ID,
			"the rule allows %s %s %s on %s, for %s", r.Direction, word, who, ports, pods)
	}
}

// onlyDNS reports whether the rule is the usual one that lets pods ask any name server.
func onlyDNS(r *types.Rule) bool {
	return r.Direction == types.Egress && r.Ports != nil && !slices.ContainsFunc(r.Ports, func(p types.Port) bool { return p.Port != 53 || p.End > 53 })
}

// publicPeers describes the ranges of public addresses that a rule matches; "" if there
// are none. everybody means that they are the internet, or a large part of it.
func publicPeers(r *types.Rule) (who string, everybody bool) {
	if r.Peers == nil {
		return "the whole internet (the rule names no peer)", true
	}
	var blocks []string
	for _, peer := range r.Peers {
		c := peer.CIDR
		switch {
		case peer.Entity == types.EntityAll:
			return "the whole internet (entity all)", true
		case peer.Labels != nil && slices.ContainsFunc(worlds, peer.Labels.Matches):
			return "the whole internet (entity world)", true
		case c == nil || c.Prefix.IsSingleIP() || covered(c.Prefix, slices.Concat(c.Except, private)):
		case c.Prefix.Bits() == 0 && len(c.Except) == 0:
			return fmt.Sprintf("the whole internet (%s)", c.Prefix), true
		case c.Prefix.Bits() < 8 || c.Prefix.Addr().Is6() && c.Prefix.Bits() < 16:
			return fmt.Sprintf("a large part of the internet (in %s)", c.Prefix), true
		case c.Prefix.Addr().Is4() && len(c.Except) == 0:
			blocks = append(blocks, fmt.Sprintf("%s (%d public addresses)", c.Prefix, 1<<(32-c.Prefix.Bits())))
		default:
			blocks = append(blocks, fmt.Sprintf("public addresses in %s", c.Prefix))
		}
	}
	return firstFew(blocks), false
}

// describePorts prints the ports of a rule; every means all ports of some protocol.
func describePorts(ports []types.Port) (text string, every bool) {
	if ports == nil {
		return "every port", true
	}
	var list []string
	for _, p := range ports {
		list = append(list, p.String())
		every = every || p.Name == "" && !p.Proto.IsICMP() && (p.Port == 0 || p.Port == 1 && p.End == 65535)
	}
	return firstFew(list), every
}

// describeSubject prints the pods of a policy; every means all pods of a namespace.
func describeSubject(p part) (text string, every bool) {
	if own := podPart(p.policy.Subject); len(own) > 0 {
		return "the pods with " + describe(own), false
	}
	if p.object.Namespace != "" {
		return "every pod of the namespace " + p.object.Namespace, true
	}
	return "every pod of the selected namespaces", true
}

// firstFew joins the first members of a list and counts the others.
func firstFew(list []string) string { return spell.FirstFew(list, 4) }
