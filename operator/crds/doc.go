// Package crds holds the CustomResourceDefinitions of the kinds of cilium.io and weir.net,
// and installs them.
//
// # What
//
// The YAML files are generated from pkg/policy/api and pkg/k8s/v1alpha1 by controller-gen
// and gen.go. Ensure applies them.
//
// # Neighbours
//
// operator/cmd calls Ensure regularly.
// It upgrades a CRD whose label weir.net/schema has a lower number than its own.
//
// # Rules
//
// The API server must store a policy as it was written, because a rule that loses a field
// allows more. So their schemas keep unknown fields and nulls, for the webhook and the
// agents to judge. The schemas themselves refuse the fields that Weir does not support.
//
// Ensure never replaces a newer schema or the CRD of another project, and it deletes
// nothing.
//
// # Try it
//
//	go generate ./operator/crds
package crds

//go:generate go run gen.go
