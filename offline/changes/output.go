package changes

import (
	"maps"
	"reflect"
	"slices"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

// leaveToCommand accounts for the changed files whose effect the output of the setting render shows, and returns the others.
func (c *comparison) leaveToCommand() (rest []string) {
	if c.old.Output == nil || c.now.Output == nil {
		return c.changed
	}

	old, _ := c.old.Output() // both sides have been read
	now, _ := c.now.Output()
	sameOutput := sameObjects(old, now)
	effect := effectBetween(old, now)
	if effect.altersPolicies || len(c.changed) > 0 {
		c.checkPrintedNamespaces(old, now)
	}
	old, now = policiesAmong(old), policiesAmong(now)
	samePolicies := sameObjects(old, now)

	var inputs []string
	for _, name := range c.changed {
		switch {
		case c.old.hasRead(name) || c.now.hasRead(name) || c.now.isBroken(name) || repo.ToolOf(name) == repo.Terraform:
			rest = append(rest, name)
		case c.old.isManifest(name) || c.now.isManifest(name):
			if sameOutput || !c.old.printsPoliciesOf(name, old) || !c.now.printsPoliciesOf(name, now) {
				rest = append(rest, name)
			}
		case c.changesOnlyComments(name):
		case samePolicies && c.now.isTemplate(name) && policyText(c.old.text(name)) != policyText(c.now.text(name)):
			c.notJudged(name, 0, "the template of a policy has changed, but render prints the same policies; "+
				"review what it does with the values of other environments")
		default:
			inputs = append(inputs, name)
		}
	}
	c.checkInputs(inputs, effect)
	return rest
}

// checkPrintedNamespaces names an output in which the objects of several namespaces may have been thrown together.
func (c *comparison) checkPrintedNamespaces(old, now []*yamltext.Object) {
	printed := slices.Concat(now, old)
	i := slices.IndexFunc(printed, lacksNamespace)
	if i < 0 {
		return
	}

	what := "render prints the " + printed[i].Kind() + " " + printed[i].Name() + " without the namespace of its release; "
	isHelmfile := func(name string) bool { return repo.ToolOf(name) == repo.Helmfile && !c.now.Excludes(name) }
	switch {
	case slices.ContainsFunc(slices.Collect(maps.Keys(c.now.files)), isHelmfile):
		c.notJudged(".weir.yaml", 0, what+"first merge a command that gives helmfile template "+repo.HelmfileByNamespace)
	case hasNamesakes(old) || hasNamesakes(now):
		c.notJudged(".weir.yaml", 0, what+"first merge a command that writes each release below $RENDER_DIR/NAMESPACE")
	}
}

func lacksNamespace(o *yamltext.Object) bool {
	return o.Namespace() == "" && (o.IsWorkload() || o.Kind() == "NetworkPolicy" || o.Kind() == "CiliumNetworkPolicy")
}

// hasNamesakes reports whether an object without a namespace is printed twice.
func hasNamesakes(printed []*yamltext.Object) bool {
	seen := map[[2]string]bool{}
	for _, o := range printed {
		if !lacksNamespace(o) || o.Name() == "" {
			continue
		}

		id := [2]string{o.Kind(), o.Name()}
		if seen[id] {
			return true
		}
		seen[id] = true
	}
	return false
}

// sameObjects ignores the order, because helmfile renders its releases in parallel.
func sameObjects(old, now []*yamltext.Object) bool {
	byName := func(objects []*yamltext.Object) map[[3]string][]any {
		values := map[[3]string][]any{}
		for _, o := range objects {
			id := [3]string{o.Kind(), o.Namespace(), o.Name()}
			values[id] = append(values[id], yamltext.PlainValue(o.Node))
		}
		return values
	}
	return reflect.DeepEqual(byName(old), byName(now))
}

func policiesAmong(objects []*yamltext.Object) []*yamltext.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o *yamltext.Object) bool { return !o.IsPolicy() })
}

// printsPoliciesOf reports whether the output has a namesake of each policy in a file.
func (s *side) printsPoliciesOf(name string, printed []*yamltext.Object) bool {
	objects, _ := yamltext.ParseObjects(s.text(name)) // the command fails for a wrong file that it reads
	for _, o := range policiesAmong(objects) {
		isNamesake := func(other *yamltext.Object) bool {
			return other.Kind() == o.Kind() && other.Name() == o.Name() && (o.Namespace() == "" || other.Namespace() == o.Namespace())
		}
		if !slices.ContainsFunc(printed, isNamesake) {
			return false
		}
	}
	return true
}
