package changes

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/rulediff"
)

// checkOpaque judges the changes of remote charts and bases, and of objects whose policies are not in the result.
func (c *comparison) checkOpaque() {
	all := map[string]repo.OpaqueInput{}
	for _, s := range []*side{c.old, c.now} {
		for key, input := range s.Opaque {
			input.File = s.Name(input.File)
			all[key] = input
		}
	}

	for _, key := range slices.Sorted(maps.Keys(all)) {
		input := all[key]
		if input.Deployer != "" {
			c.checkSuspended(key, input)
			continue
		}

		old, now := leavesOf(c.old.Opaque[key].Content), leavesOf(c.now.Opaque[key].Content)
		if maps.Equal(old, now) && c.old.Opaque[key].Namespace == c.now.Opaque[key].Namespace {
			continue
		}
		if input.Why == repo.OtherCluster && c.now.Judged[c.now.Path(input.File)] && slices.Contains(c.changed, input.File) {
			continue
		}

		switch setting := c.settingBesideLabels(changedLeaves(old, now)); {
		case input.Why == repo.OtherCluster && c.whole:
			c.stop(input.File, input.Line, input.Name+" has changed", "compare that cluster with --destination")
		case input.Why == repo.OtherCluster:
			c.note(input.File, input.Line, input.Name+" has changed")
		case input.Why == repo.InstallRules:
			if _, remains := c.now.Opaque[key]; remains {
				c.reportInstallRules(input, old, now)
			}
		case input.Why == repo.UnreadFields:
			if _, remains := c.now.Opaque[key]; remains {
				c.notJudged(input.File, input.Line, input.Name+" changes "+firstChangedPath(old, now)+", which is not read")
			}
		case input.Why == repo.RootWorkload:
			c.checkUncovered(input, old, now)
		case input.Why == repo.PartialChart:
			c.checkPartialChart(input, old, now)
		case input.Why == repo.ForOperator:
			if setting != "" {
				c.stop(input.File, input.Line, input.Name+" changes "+setting+", from which its operator may make policies",
					"compare the cluster with --live")
			}
		default:
			c.checkRemote(key, input, old, now)
		}
	}
}

// settingBesideLabels is policySetting without the labels that policies select, even if such a label is named after policies.
// Those make no policy, so their change is only not judged.
func (c *comparison) settingBesideLabels(changed [][2]string) string {
	isSelectedLabel := func(leaf [2]string) bool {
		m := labelField.FindStringSubmatch(leaf[0])
		return m != nil && c.selection.byKey[m[3]] != nil && !policyWord.MatchString(strings.TrimSuffix(leaf[0], m[3]))
	}
	return policySetting(slices.DeleteFunc(slices.Clone(changed), isSelectedLabel), nil)
}

// checkRemote stops the gate for a changed setting of policies, unless that is a rule, which the reviewer can judge.
func (c *comparison) checkRemote(key string, input repo.OpaqueInput, old, now leaves) {
	file := c.now.Shown(input.File)
	var rules []rulediff.Change
	if is, remains := c.now.Opaque[key]; remains { // else its rules go together with its pods
		was, _ := c.formerVersionOf(key)
		rules = shapesBetween(input.Name+", "+file, was.Content, is.Content)
	}
	rest := slices.DeleteFunc(changedLeaves(old, now), func(leaf [2]string) bool {
		path := listIndex.ReplaceAllString(leaf[0], "") + "."
		return slices.ContainsFunc(rules, func(r rulediff.Change) bool { return r.Field != "" && strings.Contains(path, r.Field+".") })
	})

	switch setting := c.settingBesideLabels(rest); {
	case setting != "":
		c.stop(input.File, input.Line, input.Name+" is remote, and changes "+setting, "compare the outputs of helm template with weir policy diff")
		rules = append(rules, changedSettings(input.Name+" ("+file+")", rest, now)...)
	case len(rules) > 0:
		c.notJudged(input.File, input.Line, input.Name+" is remote, and changes a rule")
	default:
		c.checkRemotePods(key, input)
	}

	if len(rules) > 0 && !c.now.Excludes(input.File) {
		c.Rules = append(c.Rules, rules...)
		c.shown[input.File] = true
	}
}

// checkSuspended judges an object that stays as it is if its deployer is suspended, while the rest of the change is applied.
func (c *comparison) checkSuspended(key string, input repo.OpaqueInput) {
	by, remains := c.now.SuspendedBy[input.Deployer]
	if !remains { // Flux does not prune for a suspended object that is deleted
		by = c.old.SuspendedBy[input.Deployer]
	}
	if by == "" {
		return
	}

	old, now := leavesOf(c.old.Opaque[key].Content), leavesOf(c.now.Opaque[key].Content)
	left := input.Name + " is left to the suspended " + by
	switch {
	case maps.Equal(old, now):
	case input.Why == repo.DeployedPods && len(old) == 0: // it has no pods yet
	case input.Why == repo.DeployedRules:
		c.notJudged(input.File, input.Line, left+", so its change may not be applied")
	default:
		if setting := c.selection.changedSetting(old, now); setting != "" {
			c.notJudged(input.File, input.Line, left+", and changes "+setting)
		}
	}
}

// reportInstallRules names the first annotation or label that differs.
func (c *comparison) reportInstallRules(input repo.OpaqueInput, old, now leaves) {
	text := fmt.Sprintf("%s changes its %s, with which it may be installed only for a while, or never", input.Name, firstChangedPath(old, now))
	c.notJudged(input.File, input.Line, text)
}

func firstChangedPath(old, now leaves) (path string) {
	return strings.TrimPrefix(changedLabel(old, now, func(_, _ string) bool { return true }), ".")
}

// checkRemotePods judges a change of a remote source that sets no policy, by what it does to the pods.
func (c *comparison) checkRemotePods(key string, input repo.OpaqueInput) {
	now, remains := c.now.Opaque[key]
	old, existed := c.formerVersionOf(key)

	// A release whose namespace was not known cannot be said to move.
	if existed && old.Namespace == "" && now.Namespace != "" {
		old, existed = repo.OpaqueInput{}, false
	}

	// Charts make labels of the name of their release.
	values := func(of repo.OpaqueInput) leaves {
		return leavesOf([]any{of.Content, map[string]any{"releaseName": of.Release}})
	}
	setting := c.selection.changedSetting(values(old), values(now))
	if setting == "" && existed && remains {
		setting = c.selection.overriddenName(values(old), values(now), now.Release, now.Chart)
	}
	moves := existed && old.Namespace != now.Namespace

	effect := ""
	switch {
	case !remains:
		effect = c.lostName(old)
	case moves && (c.selection.selectsNamespace(old.Namespace) || c.selection.selectsNamespace(now.Namespace)):
		effect = fmt.Sprintf("moves from the namespace %q to %q, which policies tell apart", old.Namespace, now.Namespace)
	case !existed && c.selection.admitsNamespace(now.Namespace):
		effect = newInAdmitted(now.Namespace)
	case setting != "" && !existed:
		effect = "comes with " + setting
	case setting != "":
		effect = "changes " + setting
	}

	if effect == "" {
		c.note(input.File, input.Line, input.Name+" has changed, and what it deploys is remote")
		return
	}
	c.notJudged(input.File, input.Line, input.Name+" is remote, and "+effect)
}

// lostName describes a removed release if policies still select its name, and a new one in its namespace lacks that name.
// It may have been renamed, so that its pods remain and lose their policies.
func (c *comparison) lostName(old repo.OpaqueInput) string {
	if old.Release == "" || !c.selectionNow.podValues[old.Release] {
		return ""
	}

	replaced := false
	for key, other := range c.now.Opaque {
		if other.Release == "" || other.Namespace != old.Namespace {
			continue
		}
		if other.Release == old.Release {
			return ""
		}
		_, existed := c.old.Opaque[key]
		replaced = replaced || !existed
	}

	if !replaced {
		return ""
	}
	return "gives way to a release without the name " + old.Release + ", which policies select as a label"
}

// formerVersionOf also finds a remote source that the change has moved to another namespace or file.
func (c *comparison) formerVersionOf(key string) (old repo.OpaqueInput, found bool) {
	if was, ok := c.old.Opaque[key]; ok {
		return was, true
	}

	input, first := c.now.Opaque[key], ""
	for key, other := range c.old.Opaque {
		if _, remains := c.now.Opaque[key]; !remains && other.Name == input.Name && (!found || key < first) {
			old, found = other, true
			first = key
		}
	}
	return old, found
}

// checkPartialChart judges the changed values of a chart whose policies were rendered, but maybe not all its pods.
func (c *comparison) checkPartialChart(input repo.OpaqueInput, old, now leaves) {
	if setting := c.selection.changedSetting(old, now); setting != "" && len(now) > 0 {
		c.notJudged(input.File, 0, input.Name+" has templates that fail, and changes "+setting)
		return
	}
	c.note(input.File, 0, "the values of "+input.Name+" have changed, and some of its templates fail")
}
