// Package mesh has the names by which the clusters of a mesh and their pods are known. The packages below it have the
// agent's other parts of a mesh.
//
// A cluster answers to the names under which it has joined others. Its pods keep the setting cluster-name as their
// label, because a new label would change every identity. Instead, the selectors of policies are rewritten to that
// name.
//
// A join writes the name into the WeirPeer, and the operator copies it to the namespace kube-system. Whoever judges
// policies reads namespaces already. The name also outlasts the peer there, so a leave cuts no local client off.
//
// A peer's pod is NAMESPACE/NAME@CLUSTER wherever an agent names it, so that nothing takes it for a local pod of the
// same name. Its controller is not known, because the operator reads no Pod objects of a peer. So its replicas are
// recognised by the usual labels for an application.
package mesh
