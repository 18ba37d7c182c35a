package proposal

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Prefix begins the name of each suggested policy.
const Prefix = pernamespace.Prefix

// IgnoredLabels is the annotation in which a policy lists the keys that the user has left out of its selector, as in
// "dag_id,task_id". It holds only for the policy's namespace, so no team widens the selectors of another.
const IgnoredLabels = "weir.dev/ignored-labels"

// Trusted is the annotation in which the policy of a namespace lists the trusted clients that it was given, each with its
// selector, as in "monitoring/prometheus app=prometheus; vpn".
const Trusted = "weir.dev/trusted"

// Layout says how rules are divided into policies.
type Layout struct {
	// Files names new policies after their workloads, and makes all of them CiliumNetworkPolicies,
	// so that no later rule changes their kind.
	Files bool
	// PerNamespace gives each namespace without suggestions one policy for its ingress, instead of one for each workload.
	PerNamespace bool
	// Shared writes DNS and scrapes once for each namespace.
	Shared bool
	// DefaultDeny isolates all pods of each namespace in both directions.
	DefaultDeny bool
	// Groups are namespaces that share their policies. Those of earlier suggestions need not be listed.
	Groups []pernamespace.Group
	// Trust has further clients that may call every port of the coarse namespaces, as NAMESPACE or NAMESPACE/WORKLOAD.
	Trust []string
	// OpenToAll has further Services that all pods may call, as NAMESPACE/SERVICE.
	OpenToAll []string
	// Revoke has the names that an earlier run got as Trust or OpenToAll, and that lose their rules.
	Revoke []string
	// Existing are the policies of a directory. They count like those of the cluster: suggested ones keep their names and kinds.
	Existing []k8s.Object

	// Grow keeps the earlier suggestions with all their rules, and adds only what they lack.
	Grow bool
	// Closed has the connections whose last attempt was denied. Earlier suggestions do not grow for them.
	Closed traffic.Closed
	// Engine is the cluster's second one.
	Engine otherengine.Engine
	// KnowsCluster says that the inventory has all policies of the cluster.
	KnowsCluster bool
}

// Proposal is the suggested policies with what a reviewer must know.
type Proposal struct {
	Policies   []Policy
	Notes      []string         // those that belong to no rule
	Closes     []string         // what the policies for whole namespaces close
	Open       []string         // what the policies leave open
	Standing   []string         // those of Closes and Open that a later run need not repeat
	Superseded []types.Resource // earlier suggestions whose pods have another policy now
	Retired    []types.Resource // earlier suggestions for one namespace, which its group has replaced
	Ended      []types.Resource // those of Superseded that have opened a Service, and whose documents are deleted
	HasGrown   bool             // Layout.Grow has found earlier suggestions
	Warnings   warnings.List
	Offer      Offer

	Coarse        []string             // the namespaces whose workloads get no policies of their own
	NewlyClosed   []string             // those of Coarse that get their first policy
	UnknownGroups []pernamespace.Group // of the Layout, that have neither a namespace nor a policy
}

// Policy is the suggestion for one workload, or for a whole namespace.
type Policy struct {
	k8s.Object
	Owners   []string    // of its pods, as Kind/name
	Comments [2][]string // by types.Direction, one for each rule; a comment may have several lines

	IsKept bool   // it is an earlier suggestion
	Added  [2]int // by types.Direction, how many of the last rules a kept policy has got
	// Narrowing has the expressions that the selector of a kept policy has got.
	Narrowing []metav1.LabelSelectorRequirement
	// TakesBack says that the selector of a kept policy has lost expressions.
	TakesBack bool
	// Removed has the positions of the ingress rules that a kept policy has lost, each after the removals before it.
	Removed []int
	// HasNewTrust says that the annotation Trusted of a kept policy has changed.
	HasNewTrust bool
	// ComesLast says that it gives up rules which the other policies of its namespace take over, so it must be applied after them.
	ComesLast bool
}

// Rule is a member of ingress or egress, with its comment.
type Rule struct {
	Direction types.Direction
	Node      *yaml.Node
}

// Text returns the policy with its comments.
func (p Policy) Text() (string, error) {
	text, err := p.document()
	if err == nil {
		text, err = formatted(text)
	}
	return string(text), err
}

// AddedRules returns those of a kept policy.
func (p Policy) AddedRules() (rules []Rule, err error) {
	if p.Added == [2]int{} {
		return nil, nil
	}

	text, err := Policy{Object: p.Object}.Text()
	if err != nil {
		return nil, err
	}
	documents, err := yamltext.Parse([]byte(text))
	if err != nil {
		return nil, err
	}

	for _, direction := range []types.Direction{types.Ingress, types.Egress} {
		list := yamltext.Child(yamltext.Child(documents[0], "spec"), direction.String())
		comments := p.Comments[direction]
		for i := len(comments) - p.Added[direction]; i < len(comments); i++ {
			list.Content[i].HeadComment = strings.TrimSpace(string(comment("", strings.Split(comments[i], "\n"))))
			rules = append(rules, Rule{direction, list.Content[i]})
		}
	}
	return rules, nil
}

// YAML returns all policies as one text, between two lists of comments.
func (p Proposal) YAML(before, after []string) ([]byte, error) {
	var documents [][]byte
	for _, policy := range p.Policies {
		text, err := policy.document()
		if err != nil {
			return nil, err
		}
		documents = append(documents, text)
	}

	text := slices.Concat(comment("", before), bytes.Join(documents, []byte("---\n")))
	if len(after) > 0 {
		text = slices.Concat(text, []byte("\n"), comment("", after))
	}
	return formatted(text)
}

// document returns the policy with its comments, not yet formatted.
func (p Policy) document() ([]byte, error) {
	plain, err := kubeyaml.Marshal(p.Value)
	if err != nil {
		return nil, fmt.Errorf("writing %s: %w", p.Resource, err)
	}

	// Marshal puts the fields of spec two spaces deep, and the dashes of their lists too.
	const indent = "  "
	var text []byte
	var comments []string
	for line := range bytes.Lines(plain) {
		switch {
		case string(line) == indent+"ingress:\n":
			comments = p.Comments[types.Ingress]
		case string(line) == indent+"egress:\n":
			comments = p.Comments[types.Egress]
		case bytes.HasPrefix(line, []byte(indent+"- ")) && len(comments) > 0:
			text = append(text, comment(indent, strings.Split(comments[0], "\n"))...)
			comments = comments[1:]
		}
		text = append(text, line...)
	}
	return text, nil
}

func comment(indent string, lines []string) (text []byte) {
	for _, line := range lines {
		if line != "" {
			text = fmt.Appendf(text, "%s# %s\n", indent, spell.Printable(line))
		}
	}
	return text
}

func formatted(text []byte) ([]byte, error) {
	text, err := yamltext.Format(text)
	if err != nil {
		return nil, fmt.Errorf("writing the policies: %w", err)
	}
	return text, nil
}
