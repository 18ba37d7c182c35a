// Package podname names the pods of peers in flows, in the history and in explanations.
//
// A peer's pod is NAMESPACE/NAME@CLUSTER wherever an agent names it, so that nothing takes it for a local
// pod of the same name. Its controller is not known, because the operator reads no Pod objects of a peer.
// So its replicas are recognised by the usual labels for an application.
package podname
