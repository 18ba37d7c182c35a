package cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
)

// hubbleEventTypes are the numbers of the observer API, by the names that hubble's --type takes.
var hubbleEventTypes = map[string]string{"drop": "1", "trace": "4", "policy-verdict": "5", "l7": "129"}

// addHubbleFlags adds the conditions that users of "hubble observe" know, with the meaning that they have there.
func (c *flowConditions) addHubbleFlags(fl *pflag.FlagSet) {
	const namespaceHelp = "; the namespace defaults to that of -n, or else to default"
	fl.Func("from-pod", "the name of the source pod begins with `[NAMESPACE/]NAME`"+namespaceHelp, func(v string) error {
		return c.addHubblePod("from-pod", flow.Filter{"source_pod": {v}})
	})
	fl.Func("to-pod", "the name of the destination pod begins with `[NAMESPACE/]NAME`"+namespaceHelp, func(v string) error {
		return c.addHubblePod("to-pod", flow.Filter{"destination_pod": {v}})
	})

	fl.Func("to-port", "the destination has this `PORT`", func(v string) error {
		return c.add("to-port", flow.Filter{"destination_port": {v}})
	})
	fl.Func("protocol", "the same as --proto `PROTOCOL`", func(v string) error {
		return c.add("proto", flow.Filter{"protocol": {v}})
	})
	fl.FuncP("type", "t", "the flow has this `TYPE`: verdict, drop, audit, end, l7, agent or lost; or Hubble's policy-verdict, trace or drop:NUMBER",
		func(v string) error { return c.add("type", typeCondition(v)) })
}

// typeCondition takes a type of Weir, or Hubble's TYPE[:SUBTYPE].
func typeCondition(text string) flow.Filter {
	name, subtype, hasSubtype := strings.Cut(text, ":")
	number, known := hubbleEventTypes[name]
	switch {
	case known && hasSubtype:
		return flow.Filter{"event_type": {number + ":" + subtype}}
	case name == "trace":
		return flow.Filter{"type": {"end"}}
	case name == "policy-verdict":
		// Hubble reports a denial as a verdict and a drop, Weir only as a drop.
		dropFor := func(r drop.Reason) string { return fmt.Sprintf("%s:%d", hubbleEventTypes["drop"], r) }
		return flow.Filter{"event_type": {number, dropFor(drop.Policy), dropFor(drop.PolicyDeny)}}
	}
	return flow.Filter{"type": {text}}
}

// addHubblePod is add for a pod whose namespace a later -n may give.
func (c *flowConditions) addHubblePod(flag string, pod flow.Filter) error {
	negated := c.negate
	if err := c.add(flag, pod); err != nil {
		return err
	}

	if negated {
		c.hubblePods = append(c.hubblePods, c.deny[len(c.deny)-1])
	} else {
		c.hubblePods = append(c.hubblePods, c.wanted[flag])
	}
	return nil
}

// qualifyHubblePods puts the pods that have no namespace into those of -n. Without -n, a filter looks in "default".
func (c *flowConditions) qualifyHubblePods() {
	namespaces := c.wanted["namespace"]["namespace"]
	if len(namespaces) == 0 {
		return
	}

	for _, f := range c.hubblePods {
		for field, pods := range f {
			var qualified []string
			for _, pod := range pods {
				if strings.Contains(pod, "/") {
					qualified = append(qualified, pod)
					continue
				}
				for _, namespace := range namespaces {
					qualified = append(qualified, namespace+"/"+pod)
				}
			}
			f[field] = qualified
		}
	}
}
