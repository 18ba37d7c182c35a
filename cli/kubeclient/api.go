package kubeclient

import (
	"context"
	"encoding/json"
	"errors"
)

// API is the part of Kubernetes that the checks use. Each call has a time limit.
type API interface {
	// Select returns the objects that a query matches.
	Select(ctx context.Context, q Query) ([]json.RawMessage, error)
	// LastWarning returns the message of the last warning event about an object, or "".
	LastWarning(ctx context.Context, namespace, name string) (string, error)
	// Exec runs a command in a pod's default container, and returns its output even if it fails.
	Exec(ctx context.Context, namespace, pod string, command ...string) ([]byte, error)

	// Create creates the objects of YAML documents in their order.
	Create(ctx context.Context, namespace, documents string) error
	CreateNamespace(ctx context.Context, name string) error
	// DeleteNamespace does not wait until the namespace is gone.
	DeleteNamespace(ctx context.Context, name string) error
	// Evict evicts a pod if it still has the UID. The reason of a refusal may be NotFound or TooManyRequests.
	Evict(ctx context.Context, namespace, pod, uid string) error
}

// Query selects objects of the core API group.
type Query struct {
	Resource      string // such as pods
	Namespace     string
	AllNamespaces bool   // a resource that has namespaces needs this or Namespace
	Fields        string // a field selector
}

// Running is the field selector of running pods.
const Running = "status.phase=Running"

// Reasons of refusals, as the API server names them.
const (
	NotFound        = "NotFound"
	TooManyRequests = "TooManyRequests" // for an eviction: a PodDisruptionBudget forbids it now
)

// Refusal is an error whose reason the API server has named.
type Refusal struct {
	Reason string
	Err    error
}

func (r Refusal) Error() string { return r.Err.Error() }
func (r Refusal) Unwrap() error { return r.Err }

// ReasonOf returns the reason of a Refusal, and "" for other errors.
func ReasonOf(err error) string {
	refusal, _ := errors.AsType[Refusal](err)
	return refusal.Reason
}
