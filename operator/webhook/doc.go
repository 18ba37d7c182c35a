// Package webhook refuses wrong policies before the API server stores them.
//
// # What
//
// Validator answers admission reviews with the messages of the agent. Tainter gives new Nodes
// the taint that operator/taints chooses. Certificates makes and renews the server's certificate.
//
// # Neighbours
//
// pkg/policy/k8s judges the objects. The installation provides the Secret and the
// configurations of the webhooks; this package only fills them.
//
// # Rules
//
// A stored wrong object can still be labelled and deleted. A certificate is served only
// after the caBundle has it, and its predecessor stays in the bundle for the other
// replicas.
//
// # Try it
//
//	go test ./operator/webhook
package webhook
