package flow

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/weirnet/weir/pkg/flow/drop"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// field compiles one value of a field.
type field func(value string) (test, error)

// fields returns all fields by their names.
var fields = sync.OnceValue(func() map[string]field {
	all := map[string]field{
		"type": word("drop verdict audit end l7 agent lost", func(f *Flow, w string) bool { return f.Type.String() == w }),
		"verdict": word("allow deny forwarded redirected dropped audit error traced translated verdict_unknown",
			func(f *Flow, w string) bool { return f.Verdict.String() == w || f.Outcome() == w }),
		"traffic_direction": word("ingress egress", func(f *Flow, w string) bool { return f.Direction.String() == w }),
		"ip_version": word("ipv4 ipv6 ip_not_used", func(f *Flow, w string) bool {
			return f.Source.Addr.Is4() == (w == "ipv4") && f.Source.Addr.Is6() == (w == "ipv6")
		}),
		"reply":            word("true false", func(f *Flow, w string) bool { return f.Flags.Has(Reply) == (w == "true") }),
		"encrypted":        word("true false", func(f *Flow, w string) bool { return (f.Encryption == types.PathEncrypted) == (w == "true") }),
		"interface":        device,
		"node_labels":      nodeLabels,
		"event_type":       eventType,
		"drop_reason_desc": reason,
		"protocol":         protocol,
		"tcp_flags":        tcpFlags,
		"node_name":        nodeName,
		"uuid":             uuid,
		"endpoint":         endpoint,
		"rule":             ruleTest,
		"policy":           policy,
		"kind":             func(v string) (test, error) { return policy(v + "/*/*") },
		"http_status_code": httpStatus,
		"http_method": func(v string) (test, error) {
			return func(f *Flow) bool { return isHTTP(f) && strings.EqualFold(f.L7.HTTP.Method, v) }, nil
		},
		"http_path": search(isHTTP, func(f *Flow) string { path, _, _ := strings.Cut(f.L7.HTTP.Path, "?"); return path }),
		"http_url":  search(isHTTP, func(f *Flow) string { return f.L7.HTTP.URL() }),
		"dns_query": search(isDNS, func(f *Flow) string { return f.L7.DNS.Query + "." }),

		"server_name": search(isTLS, func(f *Flow) string { return f.L7.TLS.ServerName }),
	}
	addPeerFields(all)
	return all
})

func isHTTP(f *Flow) bool { return f.L7 != nil && f.L7.HTTP != nil }
func isDNS(f *Flow) bool  { return f.L7 != nil && f.L7.DNS != nil }
func isTLS(f *Flow) bool  { return f.L7 != nil && f.L7.TLS != nil }

// word is a field that takes one of some words, in any case.
func word(words string, match func(f *Flow, word string) bool) field {
	return func(v string) (test, error) {
		w, known := strings.ToLower(v), strings.Fields(words)
		if !slices.Contains(known, w) {
			return nil, fmt.Errorf("give one of %s", strings.Join(known, ", "))
		}
		return func(f *Flow) bool { return match(f, w) }, nil
	}
}

// search is a field that takes a regular expression, which must occur in a text.
func search(has test, text func(*Flow) string) field {
	return func(v string) (test, error) {
		if tree, err := syntax.Parse(v, syntax.Perl); err == nil && programSize(tree) > maxProgram {
			return nil, errors.New("the regular expression is too large; use * or + instead of counted repetitions")
		}
		re, err := regexp.Compile(v)
		return func(f *Flow) bool { return has(f) && re.MatchString(text(f)) }, err
	}
}

// programSize estimates the size of a compiled expression: x{1000} holds x a thousand times.
func programSize(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(1, re.Min, re.Max)
	}
	return size
}

// Glob returns the regular expression for a pattern in which * stands for any text.
func Glob(pattern string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$"
}

func number(v string, most uint64) (uint64, error) {
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil || n > most {
		return 0, fmt.Errorf("give a number from 0 to %d", most)
	}
	return n, nil
}

// eventType takes TYPE or TYPE:SUBTYPE, with the numbers of the observer API. The subtype
// is the drop reason.
func eventType(v string) (test, error) {
	const anyType, policyVerdict = 0, 5
	typeText, subText, hasSub := strings.Cut(v, ":")
	want, err := number(typeText, math.MaxInt32)
	var sub uint64
	if hasSub && err == nil {
		sub, err = number(subText, math.MaxInt32)
	}
	return func(f *Flow) bool {
		have := uint64(f.Type)
		if f.Type == Verdict || f.Type == Audit {
			have = policyVerdict
		}
		return (want == anyType || want == have) && (!hasSub || sub == uint64(f.Reason))
	}, err
}

func reason(v string) (test, error) {
	name := strings.ReplaceAll(strings.ToLower(v), "_", "-")
	if name == "policy-denied" { // its name in the observer API
		name = drop.Policy.String()
	}
	for n := range 256 {
		if r := drop.Reason(n); r.String() == name || strconv.Itoa(n) == name {
			return func(f *Flow) bool { return f.Reason == r && f.Verdict == policytypes.Deny }, nil
		}
	}
	return nil, errors.New("give the number or the name of a drop reason, such as policy-deny")
}

func protocol(v string) (test, error) {
	switch strings.ToLower(v) {
	case "http":
		return isHTTP, nil
	case "dns":
		return isDNS, nil
	case "tls":
		return isTLS, nil
	case "icmp":
		return func(f *Flow) bool { return f.Protocol.IsICMP() }, nil
	case "icmpv4":
		v = "icmp"
	}
	p, err := types.ParseProto(v)
	return func(f *Flow) bool { return f.Protocol == p }, err
}

func tcpFlags(v string) (test, error) {
	known := strings.Split(TCPFlags(0xff).String()+",NS", ",")
	want := 0
	for _, name := range strings.FieldsFunc(strings.ToUpper(v), func(r rune) bool { return r == ',' }) {
		bit := slices.Index(known, name)
		if bit < 0 {
			return nil, errors.New("give TCP flags with commas between them, such as SYN,ACK")
		}
		want |= 1 << bit
	}
	return func(f *Flow) bool { return f.Protocol == types.ProtoTCP && int(f.TCPFlags)&want == want }, nil
}

// nodeName takes patterns as NODE, CLUSTER/NODE or CLUSTER/.
func nodeName(v string) (test, error) {
	cluster, node, both := strings.Cut(v, "/")
	if !both {
		cluster, node = "", v
	}
	inCluster, err1 := regexp.Compile(Glob(cluster))
	onNode, err2 := regexp.Compile(Glob(node))
	return func(f *Flow) bool {
		o := f.Origin
		return o != nil && (cluster == "" || inCluster.MatchString(o.Cluster)) && (node == "" || onNode.MatchString(o.Node))
	}, errors.Join(err1, err2)
}

func nodeLabels(v string) (test, error) {
	s, err := selector(v)
	return func(f *Flow) bool {
		return f.Origin != nil && f.Origin.Labels != nil && s.Matches(f.Origin.Labels())
	}, err
}

// device takes NAME, INDEX or INDEX/NAME. The index 0 and an empty name match any device.
func device(v string) (test, error) {
	first, name, both := strings.Cut(v, "/")
	index, err := number(first, math.MaxUint32)
	if err != nil && !both {
		name, err = v, nil
	}
	is := func(d Device) bool {
		return d.Index != 0 && (index == 0 || uint64(d.Index) == index) && (name == "" || d.Name == name)
	}
	return func(f *Flow) bool { return is(f.Source.Device) || is(f.Destination.Device) }, err
}

func uuid(v string) (test, error) {
	seq, _ := strconv.ParseUint(v[strings.LastIndex(v, "-")+1:], 16, 64) // 0 for a text that is no UUID
	return func(f *Flow) bool { return seq != 0 && f.Seq == seq && strings.EqualFold(f.UUID(), v) }, nil
}

func endpoint(v string) (test, error) {
	n, err := number(v, math.MaxUint16)
	return func(f *Flow) bool { return uint64(f.Endpoint) == n }, err
}

// ofRule tests the rule that decided; of an ended connection, both rules.
func ofRule(match func(Rule) bool) test {
	return func(f *Flow) bool {
		if c := f.Closed; c != nil {
			return match(c.Egress) || match(c.Ingress)
		}
		return match(Rule{ID: f.Rule, Ref: f.Ref})
	}
}

func ruleTest(v string) (test, error) {
	n, err := number(v, math.MaxUint32)
	return ofRule(func(r Rule) bool { return uint64(r.ID) == n }), err
}

// policy takes NAME, NAMESPACE/NAME, KIND/NAME or KIND/NAMESPACE/NAME; a part may be *.
func policy(v string) (test, error) {
	parts := strings.Split(v, "/")
	kind, namespace, name := "*", "*", parts[len(parts)-1]
	switch {
	case len(parts) > 3 || name == "":
		return nil, errors.New("give NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME")
	case len(parts) == 3:
		kind, namespace = parts[0], parts[1]
	case len(parts) == 2 && parts[0] != strings.ToLower(parts[0]): // a namespace has no capitals
		kind = parts[0]
	case len(parts) == 2:
		namespace = parts[0]
	}
	same := func(want, have string) bool { return want == "*" || strings.EqualFold(want, have) }
	is := func(r policytypes.Resource) bool {
		return r.Name != "" && same(name, r.Name) && same(namespace, r.Namespace) && same(kind, r.Kind)
	}
	return ofRule(func(r Rule) bool {
		return r.Ref != nil && (is(r.Ref.Resource) || slices.ContainsFunc(r.Ref.Isolated, is))
	}), nil
}

// httpStatus takes a status, or its first digits and a plus sign.
func httpStatus(v string) (test, error) {
	digits, prefix := strings.CutSuffix(v, "+")
	n, err := number(digits, 999)
	if err != nil || n == 0 || len(digits) > 3 || prefix == (len(digits) == 3) {
		return nil, errors.New("give a status such as 404, or its first digits such as 5+")
	}
	unit := [...]int{100, 10, 1}[len(digits)-1]
	return func(f *Flow) bool { return isHTTP(f) && f.L7.HTTP.Status/unit == int(n) }, nil
}
