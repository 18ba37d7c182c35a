package kubeclient

import (
	"context"

	"github.com/weirnet/weir/pkg/source/kinds"
)

// callerKinds make the API server call a Service.
var callerKinds = []kinds.Kind{
	{Name: "ValidatingWebhookConfiguration", Group: "admissionregistration.k8s.io", Resource: "validatingwebhookconfigurations", Versions: []string{"v1"}},
	{Name: "MutatingWebhookConfiguration", Group: "admissionregistration.k8s.io", Resource: "mutatingwebhookconfigurations", Versions: []string{"v1"}},
	{Name: "CustomResourceDefinition", Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions", Versions: []string{"v1"}},
	{Name: "APIService", Group: "apiregistration.k8s.io", Resource: "apiservices", Versions: []string{"v1"}},
}

// APICallers is like Objects, for the webhooks and APIServices.
func (c *Client) APICallers(ctx context.Context) (text []byte, unread []Unread, err error) {
	return c.readKinds(ctx, callerKinds)
}
