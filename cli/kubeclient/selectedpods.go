package kubeclient

import (
	"context"
	"net/url"

	corev1 "k8s.io/api/core/v1"
)

// SelectedPods returns the present pods of a namespace that match a label selector, and a name unless that is empty.
func (c *Client) SelectedPods(ctx context.Context, namespace, selector, name string) (pods []corev1.Pod, err error) {
	query := url.Values{"labelSelector": {selector}}
	if name != "" {
		query.Set("fieldSelector", "metadata.name="+name)
	}

	err = listWhere(ctx, c, collectionPath("v1", namespace, "pods"), query, func(p corev1.Pod) { pods = append(pods, p) })
	return pods, right{"list", "pods", namespace}.explain(err)
}
