package amend

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

// view is a path that may deploy the folder's files, with what it deploys today.
type view struct {
	path string
	Deployment
	mustDeploy bool // the new rules
}

// intent is how the edited documents differ from what they were.
type intent struct {
	added, removed []clauses.Clause
	required       []clauses.Clause // those of added whose files are deployed
	pods           []labels.LabelArray
}

// verify renders a copy with the edits, and compares the result with their intent.
func (f *Folder) verify(changed []*file, edits []FileEdit, pods []labels.LabelArray) (err error) {
	wanted, err := f.intentOf(changed)
	if err != nil {
		return err
	}
	wanted.pods = pods

	views := []view{{path: f.path, Deployment: f.deployed, mustDeploy: true}}
	if f.enclosing != nil {
		views = append(views, *f.enclosing)
	}

	trial, err := newMirror(f.names, views, edits)
	if err != nil {
		return fmt.Errorf("trying the change on a copy: %w", err)
	}
	defer func() { err = errors.Join(err, trial.remove()) }()

	for _, v := range views {
		after, err := f.render(trial.pathOf(v.path))
		if roots, ok := errors.AsType[*repo.RootsError](err); ok {
			return f.refuse("%s would have a part that nothing deploys (%s); give a directory that is deployed", v.path, roots.Why)
		} else if err != nil {
			return f.refuse("%s could no longer be read: %s", v.path, trial.asOriginal(err.Error()))
		}
		if fault := wanted.faultIn(v, after); fault != "" {
			return f.refuse("%s %s", v.path, trial.asOriginal(fault))
		}
	}
	return nil
}

// intentOf fails if an edit has made a policy invalid.
func (f *Folder) intentOf(changed []*file) (intent, error) {
	var before, after, listed []*types.Policy
	for _, file := range changed {
		for _, p := range file.parts {
			if bytes.Equal(p.read, p.text) {
				continue
			}
			if old, err := p.policyIn(p.read); err == nil {
				before = append(before, f.translate(old)...)
			}

			o, err := p.policyIn(p.text)
			if errors.Is(err, errNoPolicy) {
				continue
			}
			var policies []*types.Policy
			if err == nil {
				var translated k8s.Translation
				translated, err = k8s.Translate(o, k8s.Options{References: f.deployed.References})
				policies = translated.Policies
			}
			if err != nil {
				return intent{}, f.refuse("a policy in %s would be invalid: %v", file.path, err)
			}
			after = append(after, policies...)
			if !file.isUnlisted {
				listed = append(listed, policies...)
			}
		}
	}

	old, now := clauses.Of(before...), clauses.Of(after...)
	return intent{
		added:    clauses.Without(now, old),
		removed:  clauses.Without(old, now),
		required: clauses.Without(clauses.Of(listed...), old),
	}, nil
}

func (f *Folder) translate(o k8s.Object) []*types.Policy { return f.deployed.translate(o) }

// translate returns nothing for an invalid policy. It names no cluster, because the files do not depend on that name.
func (d Deployment) translate(o k8s.Object) []*types.Policy {
	translated, _ := k8s.Translate(o, k8s.Options{References: d.References})
	return translated.Policies
}

func (d Deployment) clauses() (all []clauses.Clause) {
	for _, o := range d.Policies {
		all = append(all, clauses.Of(d.translate(o)...)...)
	}
	return all
}

// faultIn returns "" if a view has changed as it should.
func (i intent) faultIn(v view, after Deployment) string {
	if len(after.Problems) > len(v.Problems) {
		isNew := func(p source.Problem) bool {
			return !slices.ContainsFunc(v.Problems, func(old source.Problem) bool { return old.Text == p.Text })
		}
		return "would have a new problem: " + after.Problems[max(0, slices.IndexFunc(after.Problems, isNew))].String()
	}

	old, now := v.clauses(), after.clauses()
	if lost := (clauses.Set{Clauses: i.removed}).Uncovered(clauses.Without(old, now)); len(lost) > 0 {
		return fmt.Sprintf("would no longer deploy %s, of %s", lost[0], lost[0].Policy.Resource)
	}
	if gained := (clauses.Set{Clauses: i.added}).Uncovered(clauses.Without(now, old)); len(gained) > 0 {
		return fmt.Sprintf("would also deploy %s, in %s", gained[0], gained[0].Policy.Resource)
	}

	missing := clauses.Set{Clauses: now, Pods: i.pods}.Uncovered(i.required)
	if len(missing) == 0 || !v.mustDeploy {
		return ""
	}

	why := "a patch may change it, or no kustomization lists it"
	if len(v.Problems) > 0 {
		why = "a part was not read: " + v.Problems[0].String()
	}
	return fmt.Sprintf("would not deploy %s from %s (%s)", missing[0], missing[0].Policy.Resource.File, why)
}

// enclosingView returns the kustomization or chart around a file or a plain folder, if there is one. What looks like a
// policy by itself may be a patch there.
func (f *Folder) enclosingView() *view {
	own := realPath(f.path)
	for dir := own; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if repo.KustomizationIn(dir) == "" && !repo.IsChart(dir) {
			if exists(filepath.Join(dir, ".git")) {
				return nil
			}
			continue
		}
		if dir == own {
			return nil
		}

		deployed, err := f.render(dir)
		if err != nil {
			return nil // it needs flags or values, and the user has not asked about it
		}
		usesFolder := slices.ContainsFunc(deployed.Policies, func(o k8s.Object) bool { return isInside(own, realPath(o.File)) })
		return &view{path: dir, Deployment: deployed, mustDeploy: usesFolder}
	}
	return nil
}
