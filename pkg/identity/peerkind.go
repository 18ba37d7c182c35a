package identity

// IsPod reports whether id stands for the labels of a pod.
func IsPod(id NumericIdentity) bool {
	return id.Scope() == ScopeGlobal && id >= MinimalNumericIdentity
}

// IsNode reports whether id stands for this node or another.
func IsNode(id NumericIdentity) bool {
	switch id {
	case ReservedHost, ReservedRemoteNode, ReservedKubeAPIServer:
		return true
	}
	return id.Scope() == ScopeRemoteNode
}
