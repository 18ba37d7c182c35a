package downgrade

import (
	"bytes"
	"fmt"
	"path"
	"slices"

	yamlv3 "go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// nameSelector is a policy's condition on the label that holds the name of a namespace.
type nameSelector struct {
	policy string
	labels.Requirement
}

// checkText refuses what the first release would reject or read differently. keys are the
// labels that its identities lack.
func (p *Plan) checkText(origin string, text []byte, keys []string) {
	documents, err := k8s.Split(text, origin)
	if err != nil {
		p.refuse("%v", err)
	}
	if hasUntypedItems(text) {
		p.refuse("%s has a list that the first release cannot read; give each item apiVersion and kind, and remove a list without items", origin)
	}

	for _, d := range documents {
		name := path.Join(d.Kind, d.Namespace, d.Name) + " of " + origin
		var err error
		switch d.Kind {
		case k8s.KindTest, api.KindCIDRGroup:
		case k8s.KindNetworkPolicy, k8s.KindClusterNetworkPolicy, api.KindNamespaced, api.KindClusterwide:
			err = p.checkPolicy(name, d, keys)
		default:
			err = p.checkObject(d)
		}
		if err != nil {
			p.refuse("%s: %v; change or remove it", name, err)
		}
	}
}

func hasUntypedItems(text []byte) bool {
	for decoder := yamlv3.NewDecoder(bytes.NewReader(text)); ; {
		var document map[string]any
		if decoder.Decode(&document) != nil {
			return false
		}

		value, isList := document["items"]
		items, _ := value.([]any)
		if (isList && value == nil) || slices.ContainsFunc(items, isUntyped) {
			return true
		}
	}
}

func isUntyped(item any) bool {
	object, _ := item.(map[string]any)
	return object["kind"] == nil || object["apiVersion"] == nil
}

func (p *Plan) checkObject(d k8s.Document) error {
	object, known := map[string]any{
		"v1 Pod":                            &corev1.Pod{},
		"v1 Namespace":                      &corev1.Namespace{},
		"v1 Node":                           &corev1.Node{},
		"v1 Service":                        &corev1.Service{},
		"discovery.k8s.io/v1 EndpointSlice": &discoveryv1.EndpointSlice{},
	}[d.APIVersion+" "+d.Kind]
	if !known {
		return fmt.Errorf("the first release drops a whole file that has the kind %s", d.Kind)
	}

	text, err := d.Text()
	if err != nil {
		return err
	}
	if err := yaml.UnmarshalStrict(text, object); err != nil {
		return fmt.Errorf("the first release drops a whole file that has an unknown field: %w", err)
	}

	if namespace, ok := object.(*corev1.Namespace); ok {
		p.nameLabels[namespace.Name] = namespace.Labels[labels.NamespaceName]
	}
	return nil
}

func (p *Plan) checkPolicy(name string, d k8s.Document, keys []string) error {
	var fields struct{ Spec, Specs any }
	text, err := d.Text()
	if err == nil {
		err = yamlv3.Unmarshal(text, &fields)
	}
	if err != nil {
		return err
	}

	newerFields := []string{
		"nodeSelector", "toFQDNs", "rules", "authentication", "fromRequires", "toRequires", "fromGroups", "toGroups",
		"serverNames", "listener", "terminatingTLS", "originatingTLS",
	}
	for _, field := range newerFields {
		if hasField([]any{fields.Spec, fields.Specs}, field) {
			return fmt.Errorf("the first release does not know the field %s", field)
		}
	}
	if hasEntity([]any{fields.Spec, fields.Specs}, api.EntityClusterMesh) {
		return fmt.Errorf("the first release does not know the entity %s", api.EntityClusterMesh)
	}

	object, err := d.Policy()
	if err != nil {
		return err
	}
	translation, err := k8s.Translate(object, k8s.Options{})
	if err != nil {
		return err
	}
	if remarks := object.Remarks(); len(remarks) > 0 {
		return fmt.Errorf("the first release may refuse or misread the form of %s", remarks[0].Path)
	}

	var requirements []labels.Requirement
	for _, policy := range translation.Policies {
		requirements = append(requirements, policy.Subject.Requirements()...)
		for _, rule := range policy.Rules {
			for _, peer := range rule.Peers {
				if peer.Labels != nil {
					requirements = append(requirements, peer.Labels.Requirements()...)
				}
			}
		}
	}

	for _, r := range requirements {
		if slices.Contains(keys, r.Key) {
			return fmt.Errorf("the first release does not see the label %s", r.Key)
		}
		if r.Key == labels.KeyNamespaceName {
			p.nameSelectors = append(p.nameSelectors, nameSelector{name, r})
		}
	}
	return nil
}

// hasField searches decoded YAML at all depths. The key of a label is no field.
func hasField(value any, field string) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return hasField(item, field) })
	case map[string]any:
		for key, member := range value {
			if key == field || (key != "matchLabels" && hasField(member, field)) {
				return true
			}
		}
	}
	return false
}

// hasEntity searches the lists of entities in decoded YAML.
func hasEntity(value any, entity string) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return hasEntity(item, entity) })
	case map[string]any:
		for key, member := range value {
			list, _ := member.([]any)
			listed := (key == "fromEntities" || key == "toEntities") && slices.Contains(list, any(entity))
			if listed || hasEntity(member, entity) {
				return true
			}
		}
	}
	return false
}

// checkNamespaceNames refuses the selectors that would match other pods in the first
// release, where a namespace has the label with its name only if its object says so.
func (p *Plan) checkNamespaceNames() {
	for _, s := range p.nameSelectors {
		if len(s.Values) == 0 {
			p.refuse("%s asks whether the label %s exists, which the first release does not add; select by another label",
				s.policy, labels.NamespaceName)
		}

		names := slices.Clone(s.Values)
		for name, label := range p.nameLabels {
			if slices.Contains(s.Values, label) {
				names = append(names, name)
			}
		}
		for _, name := range names {
			if p.nameLabels[name] != name {
				p.refuse("%s selects by a label that the first release does not add; give the Namespace object %s the label %s: %[2]s",
					s.policy, name, labels.NamespaceName)
			}
		}
	}
}
