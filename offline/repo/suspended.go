package repo

import (
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/source/kinds"
)

// noteSuspension records whether Flux reconciles a deployer and all those above it.
func (c *cluster) noteSuspension(deployer *object) {
	by := deployer
	for by != nil && by.Text("spec", "suspend") != "true" {
		by = by.deployer
	}

	name := ""
	if by != nil {
		name = by.Kind() + " " + by.Name()
	}
	c.SuspendedBy[deployer.id("")] = name
}

// noteDeployed records the objects that decide verdicts. With them, a comparison tells one that only
// stays with a suspended deployer from a change that depends on it.
func (c *cluster) noteDeployed(o *object) {
	if o.deployer == nil {
		return
	}

	field := func(path ...string) any { return yamltext.PlainValue(yamltext.Field(o.Node, path...)) }
	key := o.id(c.Namespace) + " by its deployer"
	input := OpaqueInput{Name: o.Kind() + " " + o.Name(), File: o.file, Line: o.Node.Line, Deployer: o.deployer.id("")}

	switch kind := kinds.Named(o.Kind()); {
	case o.IsPolicy():
		input.Why = DeployedRules
		input.Content = append(specsOf(o), input.Deployer)
	case o.IsWorkload():
		input.Why = DeployedPods
		input.Content = field()
	case o.Kind() == kinds.Namespace:
		key += input.Deployer // several may each give it some labels
		input.Why = DeployedNamespace
		input.Content = map[string]any{"labels": field("metadata", "labels")}
	case kind.Name != "" && kind.Group == o.Group():
		input.Why = DeployedRules
		input.Content = []any{field("spec"), field("endpoints"), field("metadata", "labels")}
	default:
		return
	}
	c.Opaque[key] = input
}
