package k8s

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Event is what one of Weir's Events says.
type Event struct {
	About                 corev1.ObjectReference
	Type, Reason, Message string
	Source                corev1.EventSource

	// Key decides the name. The server keeps one Event for a key, whichever node or release writes it.
	Key string
}

// Object returns the Event as it happens now. That of an object without a namespace goes to the default one.
func (e Event) Object() corev1.Event {
	now := metav1.Now()
	hash := sha256.Sum256([]byte(e.Key))

	return corev1.Event{
		TypeMeta:       metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta:     metav1.ObjectMeta{Namespace: cmp.Or(e.About.Namespace, metav1.NamespaceDefault), Name: fmt.Sprintf("weir-%x", hash[:12])},
		InvolvedObject: e.About,
		Type:           e.Type,
		Reason:         e.Reason,
		Message:        e.Message,
		Source:         e.Source,
		FirstTimestamp: now,
		LastTimestamp:  now,
		Count:          1,
	}
}

// CreateEvent writes an Event. One that exists is no error.
func (c *Client) CreateEvent(ctx context.Context, e corev1.Event) error {
	_, err := At[corev1.Event](c, "/api/v1/namespaces/"+e.Namespace+"/events").Create(ctx, e)
	return IgnoreRace(err)
}
