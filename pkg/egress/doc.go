// Package egress has the types of the egress gateway, which gives chosen pods a fixed source
// address towards chosen destinations outside the cluster.
//
// The pod's own node chooses the address, and each packet carries that choice. A gateway knows no
// pods, so it cannot lag behind a new one.
//
// pkg/policy/k8s translates a CiliumEgressGatewayPolicy into policies without rules, which carry a
// Policy of this package. So the kind is stored, held and awaited like every other policy, and the
// pods that it selects are built again when it changes. Package plan decides by which gateway a
// pod's packets leave.
package egress
