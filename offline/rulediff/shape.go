package rulediff

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

type object = map[string]any

// ciliumPeers matches the keys that only a rule of Cilium has. Many other things have a "from" or a "to".
var ciliumPeers = regexp.MustCompile(`^(from|to)(Endpoints|Entities|CIDR|CIDRSet|FQDNs|Services|Nodes|Groups)$`)

// ByShape returns the changes of the rules in two versions of a file, which are given as the values of JSON.
// It finds whole policies, single rules and single peers, wherever they lie.
func ByShape(file string, old, now any) []Change {
	// A rule that loses its peers loses its shape too, so what either side has at a place counts for both.
	places := map[location]bool{}
	for _, side := range []any{old, now} {
		walk(side, location{}, func(at location, o object) bool {
			found := isRule(o) || (at.inList && isPeer(o))
			places[at] = places[at] || found
			return found || isPolicy(o)
		})
	}

	var sides [2][]Clause
	for i, side := range []any{old, now} {
		walk(side, location{}, func(at location, o object) bool {
			switch {
			case isPolicy(o):
				sides[i] = append(sides[i], policyClauses(o, file)...)
			case places[at]:
				sides[i] = append(sides[i], looseClauses(o, at, file)...)
			default:
				return false
			}
			return true
		})
	}
	return Join(without(sides[0], sides[1]), without(sides[1], sides[0]))
}

// location leaves out the positions in lists, so that a new neighbour moves nothing.
type location struct {
	owner  string // the kind and name of the nearest object
	field  string // the keys below that
	inList bool
}

// walk visits the maps in a value, but none inside a map that is taken.
func walk(value any, at location, take func(location, object) bool) {
	switch v := value.(type) {
	case []any:
		at.inList = at.field != ""
		for _, item := range v {
			walk(item, at, take)
		}
	case object:
		if take(at, v) {
			return
		}
		if v["kind"] != nil && v["metadata"] != nil {
			at = location{owner: titleOf(v)}
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			walk(v[key], location{owner: at.owner, field: at.field + "." + key}, take)
		}
	}
}

func isPolicy(o object) bool {
	kind, _ := o["kind"].(string)
	return strings.HasSuffix(kind, "NetworkPolicy") && (o["spec"] != nil || o["specs"] != nil)
}

func isRule(o object) bool {
	for key, value := range o {
		hasPeer := (key == "from" || key == "to") && slices.ContainsFunc(items(value), func(peer any) bool { return isPeer(fields(peer)) })
		if hasPeer || key == "toPorts" || ciliumPeers.MatchString(key) {
			return true
		}
	}
	return false
}

func isPeer(o object) bool {
	return len(o) > 0 && len(except(o, "podSelector", "namespaceSelector", "ipBlock")) == 0
}

func titleOf(o object) string {
	metadata := fields(o["metadata"])
	name := strings.TrimPrefix(scalar(metadata["namespace"])+"/"+scalar(metadata["name"]), "/")
	return strings.TrimSpace(scalar(o["kind"]) + " " + name)
}

func policyClauses(policy object, file string) (clauses []Clause) {
	title := titleOf(policy)
	for _, item := range slices.Concat(items(policy["spec"]), items(policy["specs"])) {
		spec := fields(item)
		common := Clause{Policy: title + file, Place: title + " (" + file + ")", Subject: subjectOf(spec)}

		for _, key := range []string{"ingress", "ingressDeny", "egress", "egressDeny"} {
			c := common
			direction, denies := strings.CutSuffix(key, "Deny")
			c.Direction, c.Effect = direction, effectOf(denies)
			for _, rule := range items(spec[key]) {
				// An empty rule of Cilium only isolates, while that of Kubernetes allows all.
				if len(fields(rule)) == 0 && strings.HasPrefix(title, "Cilium") {
					clauses = append(clauses, common.isolating(direction))
					continue
				}
				clauses = append(clauses, ruleClauses(c, fields(rule))...)
			}
		}

		for _, direction := range items(spec["policyTypes"]) {
			clauses = append(clauses, common.isolating(strings.ToLower(scalar(direction))))
		}
		if spec["policyTypes"] == nil && spec["podSelector"] != nil {
			clauses = append(clauses, common.isolating("ingress"))
		}
	}
	return clauses
}

func (c Clause) isolating(direction string) Clause {
	c.Effect, c.Direction = Isolation, direction
	return c
}

func effectOf(denies bool) string {
	if denies {
		return "deny"
	}
	return "allow"
}

// subjectOf also has the fields that a dialect adds, such as a priority, so that their change shows.
func subjectOf(spec object) string {
	rest := except(spec, "ingress", "ingressDeny", "egress", "egressDeny", "policyTypes", "description", "labels")
	return pods(words(rest))
}

// looseClauses takes a rule or a peer outside a policy.
func looseClauses(o object, at location, file string) []Clause {
	name := strings.TrimSpace(at.owner + " " + strings.TrimPrefix(at.field, "."))
	c := Clause{Policy: name + file, Place: strings.TrimSpace(name + " (" + file + ")"), Field: at.field}
	if isPeer(o) {
		c.Peer = peerWords(o)
		return []Clause{c}
	}

	field := strings.ToLower(at.field)
	c.Effect = effectOf(strings.HasSuffix(field, "deny"))
	c.Direction = "ingress"
	isTo := func(key string) bool {
		return key == "to" || (strings.HasPrefix(key, "to") && ciliumPeers.MatchString(key))
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(o)), isTo) || strings.LastIndex(field, "egress") > strings.LastIndex(field, "ingress") {
		c.Direction = "egress"
	}
	return ruleClauses(c, o)
}

// ruleClauses puts the fields that it does not know behind the ports, so that no change of a rule is lost.
func ruleClauses(c Clause, rule object) (clauses []Clause) {
	c.Effect = cmp.Or(strings.ToLower(scalar(rule["action"])), c.Effect)

	var peers []string
	rest := except(rule, "action", "name", "ports", "toPorts")
	for _, key := range slices.Sorted(maps.Keys(rule)) {
		if key == "from" || key == "to" || ciliumPeers.MatchString(key) {
			delete(rest, key)
			for _, peer := range items(rule[key]) {
				peers = append(peers, peerWords(peer))
			}
		}
	}
	if len(peers) == 0 {
		peers = []string{"any peer"}
	}

	ports := portWords(rule["ports"], nil)
	for _, group := range items(rule["toPorts"]) {
		ports = append(ports, portWords(fields(group)["ports"], except(fields(group), "ports"))...)
	}
	if len(ports) == 0 {
		ports = []string{"all ports"}
	}

	for _, c.Peer = range peers {
		for _, port := range ports {
			c.Port = with(port, rest)
			clauses = append(clauses, c)
		}
	}
	return clauses
}

func peerWords(peer any) string {
	o := fields(peer)
	switch {
	case o["namespaceSelector"] != nil && words(o["namespaceSelector"]) == "":
		return pods(words(except(o, "namespaceSelector"))) + " in any namespace"
	case o["namespaceSelector"] != nil:
		return pods(words(except(o, "namespaceSelector"))) + " in namespaces with " + words(o["namespaceSelector"])
	}
	return cmp.Or(words(peer), "all pods")
}

func pods(selector string) string {
	if selector == "" {
		return "all pods"
	}
	return "pods with " + selector
}

func portWords(ports any, limits object) (all []string) {
	for _, port := range items(ports) {
		o := fields(port)
		text := words(port)
		if len(o) > 0 && len(except(o, "port", "endPort", "protocol")) == 0 {
			text = strings.TrimSuffix(cmp.Or(words(o["port"]), "all")+"-"+words(o["endPort"]), "-")
			text = strings.TrimSuffix(text+"/"+words(o["protocol"]), "/")
		}
		all = append(all, with(text, limits))
	}
	if len(all) == 0 && len(limits) > 0 {
		return []string{with("all ports", limits)}
	}
	return all
}

func with(text string, more object) string {
	if len(more) == 0 {
		return text
	}
	return text + " with " + words(more)
}

// wrappers are the keys whose values speak for themselves.
var wrappers = strings.Fields("podSelector endpointSelector matchLabels matchExpressions ipBlock cidr matchName matchPattern")

// words prints any value on one line.
func words(value any) string {
	var parts []string
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			parts = append(parts, words(item))
		}
	case object:
		if v["key"] != nil && v["operator"] != nil {
			return strings.TrimSuffix(fmt.Sprintf("%s %s (%s)", words(v["key"]), words(v["operator"]), words(v["values"])), " ()")
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			switch text := words(v[key]); {
			case slices.Contains(wrappers, key):
				parts = append(parts, text)
			case text == scalar(v[key]):
				parts = append(parts, key+"="+text)
			default:
				parts = append(parts, key+"("+text+")")
			}
		}
	default:
		return scalar(v)
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ",")
}

// scalar is empty for a map, a list or null.
func scalar(value any) string {
	switch value.(type) {
	case nil, object, []any:
		return ""
	}
	return fmt.Sprint(value)
}

func fields(value any) object {
	o, _ := value.(object)
	return o
}

// items takes any other value for a list of one.
func items(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

func except(o object, keys ...string) object {
	rest := maps.Clone(o)
	for _, key := range keys {
		delete(rest, key)
	}
	return rest
}
