package amend

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// lastFilePrefix makes a file the last of its directory.
const lastFilePrefix = "zz-"

// Suggest enters the policies of a suggestion. One that is kept gets only its changes. Any other replaces its
// namesake where that stands, so that the difference shows only what has changed.
func (f *Folder) Suggest(p proposal.Proposal) error {
	places := map[string]*place{}
	for _, at := range f.places {
		places[at.written.ID()] = at
	}
	deployed := map[string]k8s.Object{}
	for _, o := range f.deployed.Policies {
		deployed[o.ID()] = o
	}

	superseded := map[[2]string]types.Resource{} // by namespace and name, because the kind may no longer hold the rules
	for _, former := range slices.Backward(p.Superseded) {
		superseded[[2]string{former.Namespace, former.Name}] = former
	}
	texts := formatAhead(p.Policies)

	// A refusal must list all rules, so the first one does not end the loop.
	var refused error
	for i, policy := range p.Policies {
		at := cmp.Or(places[policy.ID()], places[superseded[[2]string{policy.Namespace, policy.Name}].ID()])
		existing, isDeployed := deployed[policy.ID()]
		if at != nil {
			existing, isDeployed = at.deployed[0], true
		}

		var err error
		if policy.IsKept && isDeployed {
			err = f.extendSuggestion(at, existing, policy)
		} else {
			err = f.writeSuggestion(at, isDeployed, policy, texts[i])
		}
		if _, isRefusal := errors.AsType[*Refusal](err); err != nil && !isRefusal {
			return err
		}
		refused = cmp.Or(refused, err)
	}

	for _, retired := range slices.Concat(p.Retired, p.Ended) {
		if at := places[retired.ID()]; at != nil {
			f.deletePolicy(at)
		}
	}
	return refused
}

// formatAhead returns Policy.Text for each policy. Formatting is slow, so it does that of the new ones now, on all cores.
func formatAhead(policies []proposal.Policy) (texts []func() (string, error)) {
	var workers errgroup.Group
	workers.SetLimit(runtime.GOMAXPROCS(0))
	for _, policy := range policies {
		text := sync.OnceValues(policy.Text)
		texts = append(texts, text)
		if !policy.IsKept {
			workers.Go(func() error {
				_, err := text()
				return err
			})
		}
	}

	_ = workers.Wait() // each text returns its error again
	return texts
}

// extendSuggestion takes nil for a policy that has no place.
func (f *Folder) extendSuggestion(at *place, deployed k8s.Object, policy proposal.Policy) error {
	if err := f.revise(at, deployed, policy); err != nil {
		return err
	}
	if !policy.TakesBack { // otherwise the whole selector is new
		if err := f.narrow(at, deployed, policy.Narrowing); err != nil {
			return err
		}
	}

	rules, err := policy.AddedRules()
	if err != nil || len(rules) == 0 {
		return err
	}

	err = yamltext.ErrNoPlace
	if at != nil {
		err = f.extend(at, rules)
	}
	if errors.Is(err, yamltext.ErrNoPlace) {
		f.noteRules(deployed, rules)
		return f.refuseToEdit(deployed.Resource)
	}
	return err
}

// narrow adds expressions to the selector of a CiliumNetworkPolicy. It takes nil for a policy that has no place.
func (f *Folder) narrow(at *place, deployed k8s.Object, expressions []metav1.LabelSelectorRequirement) error {
	for _, e := range expressions {
		text, err := kubeyaml.Marshal(e)
		if err != nil {
			return err
		}
		nodes, err := yamltext.Parse(text)
		if err != nil {
			return err
		}

		f.pending = append(f.pending, fmt.Sprintf("# for the matchExpressions of the endpointSelector of %s\n%s", deployed.Placed(), text))
		if at == nil {
			return f.refuseToEdit(deployed.Resource)
		}
		edited, err := yamltext.Item(at.text, 0, []string{"spec", "endpointSelector", "matchExpressions"}, nodes[0])
		if err != nil {
			return f.refuseToEdit(deployed.Resource)
		}
		at.text = edited
	}
	return nil
}

// writeSuggestion takes nil for a policy that has no place.
func (f *Folder) writeSuggestion(at *place, isDeployed bool, policy proposal.Policy, format func() (string, error)) error {
	text, err := format()
	if err != nil {
		return err
	}
	rules := len(policy.Comments[types.Ingress]) + len(policy.Comments[types.Egress])
	workload := strings.TrimPrefix(policy.Name, proposal.Prefix)

	// kubectl applies the files of a directory in alphabetical order.
	if policy.ComesLast && !f.isFile && (at == nil || !strings.HasPrefix(filepath.Base(at.file.path), lastFilePrefix)) {
		workload = lastFilePrefix + workload
		if at != nil {
			f.deletePolicy(at)
			isDeployed = false
		}
	}

	if !isDeployed {
		return f.addPolicy(newPolicy{Resource: policy.Resource, workload: workload, text: text, rules: rules, mayWait: true}, nil)
	}

	f.pending = append(f.pending, fmt.Sprintf("# in place of the former %s\n%s", policy.Resource, text))
	if at == nil || filepath.Ext(at.file.path) == ".json" {
		return f.refuseToEdit(policy.Resource)
	}
	at.replaceDocument(text)
	return nil
}

func (f *Folder) refuseToEdit(policy types.Resource) error {
	return f.refuse("%s cannot be edited, as it is in a template, a list or another folder, or has an anchor", policy.Placed())
}
