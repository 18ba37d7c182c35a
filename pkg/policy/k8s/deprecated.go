package k8s

import (
	"github.com/weirnet/weir/pkg/workload"
)

// Deprecated: Use workload.CIDRGroup.
type CIDRGroup = workload.CIDRGroup

// Deprecated: Use workload.Node.
type Node = workload.Node

// Deprecated: Use workload.Service.
type Service = workload.Service

// Deprecated: Use Unreadable.
func YAMLError(err error) (line int, what string) { return splitYAMLError(err) }
