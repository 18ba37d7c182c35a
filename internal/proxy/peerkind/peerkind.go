package peerkind

import "github.com/weirnet/weir/pkg/identity"

// IsPod reports whether id stands for the labels of a pod.
func IsPod(id identity.NumericIdentity) bool {
	return id.Scope() == identity.ScopeGlobal && id > identity.ReservedClosed
}

// IsNode reports whether id stands for this node or another.
func IsNode(id identity.NumericIdentity) bool {
	return id == identity.ReservedHost || id == identity.ReservedRemoteNode || id == identity.ReservedKubeAPIServer || id.Scope() == identity.ScopeRemoteNode
}
