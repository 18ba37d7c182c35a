package amend

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// revise makes those changes to a kept policy that do not just add to a list. It takes nil for a policy that has no place.
func (f *Folder) revise(at *place, deployed k8s.Object, policy proposal.Policy) error {
	if !policy.TakesBack && !policy.HasNewTrust && policy.Removed == nil {
		return nil
	}

	wanted, err := policy.Text()
	if err != nil {
		return err
	}
	documents, err := yamltext.Parse([]byte(wanted))
	if err != nil {
		return err
	}

	f.pending = append(f.pending, fmt.Sprintf("# in place of the former %s\n%s", deployed.Placed(), wanted))
	if at == nil {
		return f.refuseToEdit(deployed.Resource)
	}
	text, err := at.revised(policy, documents[0])
	if err != nil {
		return f.refuseToEdit(deployed.Resource)
	}

	at.text = text
	at.file.removed += len(policy.Removed)
	return nil
}

// revised returns the text of a kept policy without its removed rules, and with the selector and the trust of its wanted document.
func (p *place) revised(policy proposal.Policy, wanted *yaml.Node) (text []byte, err error) {
	text = p.text
	for _, position := range policy.Removed {
		if text, err = yamltext.Remove(text, 0, []string{"spec", "ingress"}, position); err != nil {
			return nil, err
		}
	}

	if policy.TakesBack {
		selector := []string{"spec", "endpointSelector"}
		if text, err = yamltext.Replace(text, 0, selector, yamltext.Field(wanted, selector...)); err != nil {
			return nil, err
		}
	}
	if !policy.HasNewTrust {
		return text, nil
	}

	// The rest of the metadata stays as it is written, because a kustomization may set the namespace.
	metadata := yamltext.Child(p.root(), "metadata")
	annotations := yamltext.Child(metadata, "annotations")
	if annotations == nil || annotations.Kind != yaml.MappingNode {
		annotations = &yaml.Node{Kind: yaml.MappingNode}
	}
	setChild(annotations, proposal.Trusted, yamltext.Child(yamltext.Field(wanted, "metadata", "annotations"), proposal.Trusted))
	if len(annotations.Content) == 0 {
		annotations = nil
	}
	setChild(metadata, "annotations", annotations)
	return yamltext.Replace(text, 0, []string{"metadata"}, metadata)
}

// setChild sets the value of a key in a mapping. For nil, it removes the key.
func setChild(mapping *yaml.Node, key string, value *yaml.Node) {
	switch i := yamltext.KeyIndex(mapping, key); {
	case i >= 0 && value == nil:
		mapping.Content = slices.Delete(mapping.Content, i, i+2)
	case i >= 0:
		mapping.Content[i+1] = value
	case value != nil:
		mapping.Content = append(mapping.Content, scalar(key), value)
	}
}
