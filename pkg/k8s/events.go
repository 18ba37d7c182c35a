package k8s

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

// CreateEvent writes an Event. One that exists is no error.
func (c *Client) CreateEvent(ctx context.Context, e corev1.Event) error {
	_, err := At[corev1.Event](c, "/api/v1/namespaces/"+e.Namespace+"/events").Create(ctx, e)
	return IgnoreRace(err)
}
