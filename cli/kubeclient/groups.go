package kubeclient

import (
	"context"
	"errors"
	"net/url"
	"slices"

	"sigs.k8s.io/yaml"
)

// GroupObjects returns the objects of all kinds of some API groups as YAML documents, except those of the skipped kinds.
func (c *Client) GroupObjects(ctx context.Context, names, skipped []string) (text []byte, unread []Unread) {
	served, err := c.discover(ctx)
	if err != nil {
		return nil, []Unread{{Resource: "/apis", Err: err}}
	}

	unread = served.unreadGroups(func(group string, _ error) bool { return slices.Contains(names, group) })
	for _, k := range served.kinds {
		if !slices.Contains(names, k.Group) || slices.Contains(skipped, k.Name) {
			continue
		}

		more, err := c.readKind(ctx, k, served)
		if err != nil {
			resource := k.Resource + "." + k.Group
			unread = append(unread, Unread{Kind: k.Name, Resource: resource, Err: right{"list", resource, ""}.explain(err)})
		}
		text = append(text, more...)
	}
	return text, unread
}

// ConfigMapsNamed returns the ConfigMaps of one name in all namespaces, as YAML documents.
func (c *Client) ConfigMapsNamed(ctx context.Context, name string) (text []byte, err error) {
	var unwritten error
	err = listWhere(ctx, c, "/api/v1/configmaps", url.Values{"fieldSelector": {"metadata.name=" + name}}, func(o object) {
		o["apiVersion"] = "v1"
		o["kind"] = "ConfigMap"
		keepOnly(field(o, "metadata"), "name", "namespace")
		document, err := yaml.Marshal(o)
		text = append(text, "---\n"...)
		text = append(text, document...)
		unwritten = errors.Join(unwritten, err)
	})
	if err != nil {
		return nil, right{"list", "configmaps", ""}.explain(err)
	}
	return text, unwritten
}
