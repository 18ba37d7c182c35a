package changes

import (
	"reflect"
	"slices"

	"github.com/weirnet/weir/internal/offline/manifests"
	"github.com/weirnet/weir/internal/offline/repo"
)

// leaveToCommand accounts for the changed files whose effect the output of the setting render shows, and returns the others.
// Nothing tells which files the command has read, so a change without any effect is named.
func (c *comparison) leaveToCommand() (rest []string) {
	if c.old.Output == nil || c.now.Output == nil {
		return c.changed
	}

	old, _ := c.old.Output() // both sides have been read
	now, _ := c.now.Output()
	sameOutput := sameObjects(old, now)
	old, now = policiesAmong(old), policiesAmong(now)
	samePolicies := sameObjects(old, now)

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
			c.notJudged(name, 0, "the template of a policy has changed, but render prints the same policies; let its command turn that part on")
		case sameOutput:
			c.note(name, 0, "the file has changed, but the output of render has not; it may be for another environment")
		}
	}
	return rest
}

// sameObjects ignores the order, because helmfile renders its releases in parallel.
func sameObjects(old, now []*manifests.Object) bool {
	byName := func(objects []*manifests.Object) map[[3]string][]any {
		values := map[[3]string][]any{}
		for _, o := range objects {
			id := [3]string{o.Kind(), o.Namespace(), o.Name()}
			values[id] = append(values[id], manifests.PlainValue(o.Node))
		}
		return values
	}
	return reflect.DeepEqual(byName(old), byName(now))
}

func policiesAmong(objects []*manifests.Object) []*manifests.Object {
	return slices.DeleteFunc(objects, func(o *manifests.Object) bool { return !o.IsPolicy() })
}

// printsPoliciesOf reports whether the output has a namesake of each policy in a file.
func (s *side) printsPoliciesOf(name string, printed []*manifests.Object) bool {
	objects, _ := manifests.Parse(s.text(name)) // the command fails for a wrong file that it reads
	for _, o := range policiesAmong(objects) {
		isNamesake := func(other *manifests.Object) bool {
			return other.Kind() == o.Kind() && other.Name() == o.Name() && (o.Namespace() == "" || other.Namespace() == o.Namespace())
		}
		if !slices.ContainsFunc(printed, isNamesake) {
			return false
		}
	}
	return true
}
