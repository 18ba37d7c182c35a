package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/warnings"
)

// doubt says why the selector may not last or is too wide. An open selector is left to the caller.
func (c *choice) doubt() warnings.Warning {
	if c.IsOpen() {
		return warnings.Warning{}
	}

	if unproven := set(c.Labels).where(c.isUnproven); len(unproven) > 0 {
		text := fmt.Sprintf("it is selected by %s, which may change, and then its next pods are cut; give them a label that stays", unproven)
		return warnings.Warning{Kind: warnings.ChangingLabel, Subject: strings.Join(unproven.keys(), ","), Text: text}
	}
	if i := slices.IndexFunc(c.neighbours, c.isStranger); i >= 0 {
		other := c.neighbours[i]
		name := cmp.Or(other.Owner, other.Name, set(other.Labels).String())
		text := fmt.Sprintf("no label separates it from %s, which gets its rights and its limits; give one of them a label of its own", name)
		return warnings.Warning{Kind: warnings.Inseparable, Subject: name, Text: text}
	}

	added := set(c.Labels).where(func(key, value string) bool {
		isRole := c.first.roles.has(key, value) && roleOf(value) != ""
		isOwnRelease := c.fixed.has(key, value) && !c.first.usable.has(key, value)
		return !c.first.naming.has(key, value) && !c.first.kept.has(key, value) && !isRole && !isOwnRelease
	})
	if len(added) > 0 && c.isOneOfASeries() {
		keys := strings.Join(added.keys(), ",")
		text := fmt.Sprintf("similar pods have other connections, so it is selected by %s, and the next of their kind matches no policy; "+
			"if they are one workload, give --ignore-label %s", added, keys)
		return warnings.Warning{Kind: warnings.OneOfASeries, Subject: "--ignore-label " + keys, Text: text}
	}
	return warnings.Warning{}
}

// isStranger reports whether a pod belongs to another workload. A replica that a node has met before it knew the pod's
// owner does not.
func (c *choice) isStranger(other *pod) bool {
	lacksOwner := func(bare, owned *pod) bool {
		return bare.Owner == "" && owned.hasTemplate() && hasWords(bare.Name, owned.ownerName) && maps.Equal(bare.usable, owned.usable)
	}
	return !lacksOwner(other, c.first) && !lacksOwner(c.first, other)
}

// isUnproven reports whether a label may change. A value that looks generated has proved itself if pods of two owners had it.
func (c *choice) isUnproven(key, value string) bool {
	switch {
	case c.lasting.has(key, value), c.first.kept.has(key, value):
		return false
	case c.fixed.has(key, value): // but the next release may be a new owner, with the next number
		return looksGenerated(value) && c.first.usable.has(key, value)
	case !c.first.usable.has(key, value): // such as the name of a Job that a person has named
		return looksGenerated(value)
	case c.varying[label{key, value}], !looksGenerated(value):
		return true
	}
	return !slices.ContainsFunc(c.own.pods, func(p *pod) bool { return p.Owner != c.first.Owner })
}

// isOneOfASeries reports whether other workloads differ from this one only by a number, or by the value of one label.
func (c *choice) isOneOfASeries() bool {
	if c.first.Name == "" {
		return false
	}

	name := stem(c.first.Name, isSerial)
	similar := map[*group]bool{}
	for _, p := range c.kin {
		if len(p.naming) != len(c.first.naming) || !p.naming.within(c.first.naming) {
			continue
		}
		if stem(p.Name, isSerial) == name {
			return true
		}

		shared := len(p.trusted.where(c.first.trusted.has))
		if len(p.naming) > 0 && !p.hasTemplate() && shared == len(p.trusted)-1 && shared == len(c.first.trusted)-1 {
			similar[p.group] = true
		}
		if len(similar) > 1 || (len(similar) == 1 && c.first.Owner == "") {
			return true
		}
	}
	return false
}
