package amend

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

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

	// A refusal must list all rules, so the first one does not end the loop.
	var refused error
	for _, policy := range p.Policies {
		at := cmp.Or(places[policy.ID()], places[replacedKind(policy, p).ID()])
		existing, isDeployed := deployed[policy.ID()]
		if at != nil {
			existing, isDeployed = at.deployed[0], true
		}

		var err error
		if policy.IsKept && isDeployed {
			err = f.extendSuggestion(at, existing, policy)
		} else {
			err = f.writeSuggestion(at, isDeployed, policy)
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

// replacedKind finds the policy of the same name whose kind can no longer hold the rules. It returns the zero value if there is none.
func replacedKind(policy proposal.Policy, p proposal.Proposal) types.Resource {
	i := slices.IndexFunc(p.Superseded, func(former types.Resource) bool {
		return former.Namespace == policy.Namespace && former.Name == policy.Name
	})
	if i < 0 {
		return types.Resource{}
	}
	return p.Superseded[i]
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
func (f *Folder) writeSuggestion(at *place, isDeployed bool, policy proposal.Policy) error {
	text, err := policy.Text()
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
