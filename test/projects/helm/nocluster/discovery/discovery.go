// Package discovery declares the names that Helm's engine needs to compile; see ../../go.mod.
package discovery

import (
	"errors"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Client would list the kinds of a cluster.
type Client interface {
	ServerResourcesForGroupVersion(string) (*meta.APIResourceList, error)
}

// NewDiscoveryClientForConfig always fails.
func NewDiscoveryClientForConfig(any) (Client, error) { return nil, errors.ErrUnsupported }
