package migration

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/lbconfig"
)

func (c *checker) checkKind(o object) {
	balancerKind := slices.IndexFunc(lbconfig.Kinds, func(k lbconfig.Kind) bool { return k.Name == o.Kind })
	switch class := textAt(o.fields, "spec", "loadBalancerClass"); {
	case o.IsPolicy():
		c.checkPolicy(o)
	case o.IsCalico():
		c.checkCalico(o)
	case strings.HasPrefix(class, "io.cilium/") && class != lbconfig.ClassL2 && class != lbconfig.ClassBGP:
		c.add(Unsupported, o.String(), "Weir does not serve the loadBalancerClass %s; create the Service again without it, and add a pool", class)
	case o.Group() != "cilium.io" && o.Group() != "isovalent.com":
	case o.Kind == api.KindCIDRGroup:
		d, _ := o.WithoutStrayNamespace()
		_, err := d.CIDRGroup()
		c.addParsed(o, err)
	case balancerKind >= 0:
		c.checkBalancerKind(o, lbconfig.Kinds[balancerKind])
	case o.Kind == "CiliumEnvoyConfig" && (strings.HasPrefix(o.Name, "cilium-gateway-") || strings.HasPrefix(o.Name, "cilium-ingress")):
		// Cilium made it.
	default:
		c.addClassified(classify(kindRules, o.Kind, ""), o.Kind, o.String())
	}
}

// addParsed records whether Weir accepts an object.
func (c *checker) addParsed(o object, err error) {
	switch {
	case err == nil:
		c.add(Works, o.String(), "")
	case standIn.MatchString(fmt.Sprint(o.fields["spec"], o.fields["specs"])):
		c.add(Unknown, o.String(), "it is refused with made-up values for its variables (%v); give --var NAME=VALUE", err)
	default:
		// Without the name, the copies of one policy in many namespaces make one finding.
		c.add(Unsupported, o.String(), "%s", withoutObject(err))
	}
}

// withoutObject returns an error whose message does not name its object, if that has a namespace.
func withoutObject(err error) error {
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		var all []error
		for _, inner := range e.Unwrap() {
			all = append(all, withoutObject(inner))
		}
		return errors.Join(all...)
	case *k8s.FieldError:
		if e.Namespace != "" {
			return &k8s.FieldError{File: e.File, Line: e.Line, Path: e.Path, Problem: e.Problem}
		}
	}
	return err
}

// standIn matches what offline/repo puts in place of an undefined variable.
var standIn = regexp.MustCompile(`[:\[ ]var-[a-z]`)

var talosDNS = netip.MustParseAddr("169.254.116.108")

func (c *checker) checkPolicy(o object) {
	d, _ := o.WithoutStrayNamespace()
	parsed, err := d.Policy()
	var policies []*types.Policy
	if err == nil {
		var translated k8s.Translation
		translated, err = k8s.Translate(parsed, k8s.Options{})
		policies = translated.Policies
	}
	if err != nil {
		c.addParsed(o, err)
	} else {
		c.policies = append(c.policies, validPolicy{o.String(), parsed})
		c.checkIdleDefaultDeny(o)
	}

	if slices.ContainsFunc(policies, func(p *types.Policy) bool { return p.Nodes }) {
		c.hostPolicies = append(c.hostPolicies, parsed)
	}
	for _, p := range policies {
		if slices.ContainsFunc(p.Rules, missesTalosDNS) {
			c.add(Step, o.String(), "a wider block does not match Talos's DNS address, which belongs to the node; add %s/32", talosDNS)
		}
	}

	walk("", o.fields, func(_, key string, value any) {
		switch {
		case strings.HasSuffix(key, "Entities") && slices.Contains(strings.Fields(textAt(value)), api.EntityIngress):
			c.usesIngress = true
		case key == "reserved:ingress" || (key == "key" && value == "reserved:ingress"):
			c.add(Step, o.String(), "the label reserved:ingress selects nothing in Weir; select the pods of the new gateway")
		}
	})
}

func missesTalosDNS(r types.Rule) bool {
	return r.Direction == types.Egress && r.Verdict == types.Allow && slices.ContainsFunc(r.Peers, func(p types.Peer) bool {
		return p.CIDR != nil && p.CIDR.Prefix.Addr().IsLinkLocalUnicast() && p.CIDR.Prefix.Contains(talosDNS) && !p.CIDR.MatchesInside()
	})
}

// checkAnnotations judges Cilium's annotations in an object, also those in templates of pods and in the values of charts.
func (c *checker) checkAnnotations(owner string, fields map[string]any) {
	walk("", fields, func(parent, key string, value any) {
		isCiliums := strings.Contains(key, "cilium.io/") || strings.HasPrefix(key, "io.cilium")
		if !isCiliums || !strings.HasSuffix(strings.ToLower(parent), "annotations") {
			return
		}

		c.usesDSR = c.usesDSR || (key == "service.cilium.io/forwarding-mode" && value == "dsr")
		r := classify(annotationRules, key, textAt(value))
		subject := key
		if r.text != "" {
			subject += " of " + owner
		}
		c.addClassified(r, key, subject)
	})
}
