package chartalone

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"text/template/parse"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

const standInPrefix = "unset-"

var notWord = regexp.MustCompile(`[^a-z0-9]+`)

// standIn names what a pipeline lacks. The name is valid as that of an object, and as key and value of a label.
func standIn(pipe *parse.PipeNode) string { return standInFor(withoutDeclaration(pipe).String()) }

func standInFor(pipeline string) string {
	const longest = 40

	// The first value or template that it names says more than its functions.
	subject := ""
	for _, word := range strings.Fields(pipeline) {
		if _, path, ok := strings.Cut(word, ".Values."); ok {
			subject = path
			break
		}
		if name := strings.Trim(word, `()"$.`); subject == "" && strings.ContainsAny(word, `"$.`) && name != "" {
			subject = name
		}
	}

	name := notWord.ReplaceAllString(strings.ToLower(subject), "-")
	return standInPrefix + cmp.Or(strings.Trim(name[max(0, len(name)-longest):], "-"), "value")
}

var (
	actionLine = regexp.MustCompile(`(?m)^[ \t]*(\{\{[^}]*\}\}[ \t]*)+$`)
	anyAction  = regexp.MustCompile(`\{\{.*?\}\}`)
)

// ReadValues reads a file of values. In a template, such as one of helmfile, each action becomes a stand-in,
// and a line of nothing but actions is dropped.
func ReadValues(text []byte, isTemplate bool) (map[string]any, error) {
	if isTemplate {
		text = anyAction.ReplaceAllFunc(actionLine.ReplaceAll(text, nil), func(action []byte) []byte { return []byte(standInFor(string(action))) })
	}
	return loader.LoadValues(bytes.NewReader(text))
}

func isStandIn(text string) bool { return strings.Contains(text, standInPrefix) }

// Policy is a policy, or a set that policies name, without its decoration.
type Policy map[string]any

// Kind returns the policy's kind.
func (p Policy) Kind() string { return fmt.Sprint(p["kind"]) }

// ID is equal for the same object on both sides.
func (p Policy) ID() string {
	metadata, _ := p["metadata"].(map[string]any)
	return fmt.Sprint(p["apiVersion"], "/", p.Kind(), "/", metadata["namespace"], "/", metadata["name"])
}

// policiesIn returns the policies of a rendered text, and says which ports and addresses in them are made up.
func policiesIn(text string) (policies []Policy, madeUp []string, err error) {
	for part := range k8s.HelmSections(strings.TrimSpace(text)) {
		if !policyKind.MatchString(part) {
			continue
		}
		lines := strings.Split(part, "\n")
		kind := ""
		for _, l := range lines {
			kind = cmp.Or(kindIn(strings.TrimPrefix(l, " ")), kind)
			if IsPolicyKind(kind) {
				break
			}
		}
		if !IsPolicyKind(kind) && kind != "List" {
			continue
		}

		var document map[string]any
		if err := yaml.Unmarshal([]byte(repaired(lines, kind)), &document); err != nil {
			return nil, nil, err
		}
		objects, isList := document["items"].([]any)
		if !isList {
			objects = []any{document}
		}

		for _, o := range objects {
			if object, ok := o.(map[string]any); ok && IsPolicyKind(Policy(object).Kind()) {
				s := shaper{kind: Policy(object).Kind(), isCalico: strings.Contains(fmt.Sprint(object["apiVersion"]), "calico")}
				policies = append(policies, withFreeName(s.policy(object), policies))
				madeUp = append(madeUp, s.madeUp...)
			}
		}
	}
	return policies, madeUp, nil
}

// withFreeName renames a policy whose name is taken, as by two branches that were forced together.
func withFreeName(p Policy, others []Policy) Policy {
	metadata, _ := p["metadata"].(map[string]any)
	name := metadata["name"]
	for n := 2; findPolicy(others, p) != nil; n++ {
		metadata["name"] = fmt.Sprint(name, "-", n)
	}
	return p
}

// listKeys are the keys of policies that hold lists.
var listKeys = strings.Fields(`ingress egress ingressDeny egressDeny specs from to ports toPorts policyTypes types matchExpressions values except
	fromEndpoints toEndpoints fromEntities toEntities fromCIDR toCIDR fromCIDRSet toCIDRSet toFQDNs toServices dns http nets notNets externalCIDRs`)

// repaired drops the decoration, and makes a stand-in on a line of its own an entry of the list or table around it.
func repaired(lines []string, kind string) string {
	var b strings.Builder
	var keys outline
	for _, l := range lines {
		content := strings.TrimSpace(l)
		indent := l[:len(l)-len(strings.TrimLeft(l, " "))]
		standsAlone := strings.HasPrefix(content, standInPrefix) && !strings.ContainsAny(content, ": ")
		if content == "" || content[0] == '#' {
			continue
		}

		// The entries of a list may have the indentation of its key.
		path := keys.enter(l)
		if standsAlone {
			if asEntry := keys.enter(indent + "- " + content); slices.Contains(listKeys, lastKey(asEntry)) {
				path = asEntry
			}
		}

		switch key := lastKey(path); {
		case isDecoration(path, kind):
			continue
		case !standsAlone:
		case slices.Contains(listKeys, key):
			l = indent + "- " + content
		case key == "matchLabels" || key == "labels":
			l += ": " + content
		case strings.HasSuffix(key, "Selector"):
			l = fmt.Sprintf("%smatchLabels: {%s: %[2]s}", indent, content)
		default:
			continue
		}
		b.WriteString(l + "\n")
	}
	return b.String()
}

func lastKey(path string) string { return path[strings.LastIndex(path, ".")+1:] }

// shaper gives the stand-ins of one policy the forms that their keys need.
type shaper struct {
	kind     string
	isCalico bool
	madeUp   []string
}

func (s *shaper) isCilium() bool { return strings.HasPrefix(s.kind, "Cilium") }

const missingName = standInPrefix + "name"

func (p Policy) lacksName() bool {
	metadata, _ := p["metadata"].(map[string]any)
	return metadata["name"] == missingName
}

var notName = regexp.MustCompile(`[^a-z0-9.-]+`)

func (s *shaper) policy(object map[string]any) Policy {
	given, _ := object["metadata"].(map[string]any)
	nameOf := func(v any) string {
		text, _ := v.(string)
		return strings.Trim(notName.ReplaceAllString(strings.ToLower(text), "-"), "-.")
	}

	metadata := map[string]any{"name": cmp.Or(nameOf(given["name"]), missingName)}
	if namespace := nameOf(given["namespace"]); namespace != "" {
		metadata["namespace"] = namespace
	}
	if labels, ok := given["labels"].(map[string]any); ok && !isDecoration(".metadata.labels", s.kind) {
		metadata["labels"] = labels
	}

	policy := Policy{"apiVersion": object["apiVersion"], "kind": s.kind, "metadata": metadata}
	if version, _ := object["apiVersion"].(string); isStandIn(version) && s.isCilium() {
		policy["apiVersion"] = "cilium.io/v2"
	} else if isStandIn(version) || version == "extensions/v1beta1" { // a forced branch for old clusters gives the latter
		policy["apiVersion"] = "networking.k8s.io/v1"
	}
	for _, key := range []string{"spec", "specs"} {
		if object[key] != nil {
			policy[key] = s.shape(key, object[key])
		}
	}
	return policy
}

// shape takes the value of a key, or an entry of its list.
func (s *shaper) shape(key string, v any) any {
	switch v := v.(type) {
	case map[string]any:
		for _, child := range slices.Sorted(maps.Keys(v)) {
			text, isText := v[child].(string)
			if key == "matchLabels" {
				continue
			}
			if isText && isStandIn(text) && slices.Contains(listKeys, child) {
				v[child] = []any{text}
			}
			v[child] = s.shape(child, v[child])
		}
	case []any:
		for i := range v {
			v[i] = s.shape(key, v[i])
		}
	case string:
		return s.shapeText(key, v)
	}
	return v
}

func (s *shaper) shapeText(key, text string) any {
	if slices.Contains([]string{"cidr", "except", "fromCIDR", "toCIDR", "nets", "notNets", "externalCIDRs"}, key) {
		return s.prefix(text)
	}
	if !isStandIn(text) {
		return text
	}

	selector := map[string]any{"matchLabels": map[string]any{text: text}}
	wrap := func(inner string) any { return map[string]any{inner: []any{s.shapeText(inner, text)}} }
	switch key {
	case "port", "endPort":
		return s.port(text)
	case "ports":
		if s.isCalico {
			return s.port(text)
		}
		return map[string]any{"port": s.port(text)}
	case "toPorts":
		return wrap("ports")
	case "protocol":
		return "TCP"
	case "policyTypes", "types":
		return "Ingress"
	case "matchLabels":
		return selector["matchLabels"]
	case "matchExpressions":
		return map[string]any{"key": text, "operator": "Exists"}
	case "podSelector", "endpointSelector", "nodeSelector", "fromEndpoints", "toEndpoints":
		return selector
	case "namespaceSelector", "selector":
		if s.isCalico {
			return s.expression(text)
		}
		return selector
	case "from", "to":
		return map[string]any{"podSelector": selector}
	case "fromCIDRSet", "toCIDRSet", "ipBlock":
		return map[string]any{"cidr": s.prefix(text)}
	case "toFQDNs", "dns":
		return map[string]any{"matchName": text}
	case "ingress", "ingressDeny":
		return wrap(s.peerKey("from"))
	case "egress", "egressDeny":
		return wrap(s.peerKey("to"))
	}
	return text
}

func (s *shaper) peerKey(direction string) string {
	if s.isCilium() {
		return direction + "Endpoints"
	}
	return direction
}

// expression returns a selector of Calico.
func (s *shaper) expression(text string) string {
	if strings.ContainsAny(text, "'\"( ") {
		return text // the stand-in is only a part of it
	}
	return "has(" + text + ")"
}

func (s *shaper) port(name string) any {
	number := 40000 + crc32.ChecksumIEEE([]byte(name))%20000
	s.madeUp = append(s.madeUp, fmt.Sprintf("port %d stands for %s", number, name))
	if s.isCilium() {
		return fmt.Sprint(number)
	}
	return number
}

// prefix also replaces a placeholder of the chart, such as "set-me". It keeps a given length, which may be the change.
func (s *shaper) prefix(text string) string {
	name, length, hasLength := strings.Cut(text, "/")
	if _, err := netip.ParseAddr(name); err == nil {
		return text
	}
	if !hasLength {
		length = "32"
	}

	sum := crc32.ChecksumIEEE([]byte(name))
	prefix, err := netip.ParsePrefix(fmt.Sprintf("198.18.%d.%d/%s", byte(sum>>8), byte(sum), length))
	if err != nil {
		return text
	}
	s.madeUp = append(s.madeUp, fmt.Sprintf("%s stands for %s", prefix.Masked(), cmp.Or(text, "an empty CIDR")))
	return prefix.Masked().String()
}
