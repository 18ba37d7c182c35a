// Package dynamic declares the names that Helm's engine needs to compile; see ../../go.mod.
package dynamic

import "errors"

type object interface{ UnstructuredContent() map[string]any }

// ResourceInterface would read the objects of a cluster.
type ResourceInterface interface {
	Resource(any) ResourceInterface
	Namespace(string) ResourceInterface
	Get(...any) (object, error)
	List(...any) (object, error)
}

// NamespaceableResourceInterface is the same.
type NamespaceableResourceInterface = ResourceInterface

// NewForConfig always fails.
func NewForConfig(any) (ResourceInterface, error) { return nil, errors.ErrUnsupported }
