// Package manifests reads YAML without a schema. A repository holds objects of any kind, values and patches,
// so documents stay trees of nodes, which also keep their lines.
//
// Parse returns the documents of a text, and Field and EachScalar look into them (object.go).
// policies.go recognises policies, also inside templates and other objects. text.go searches a file before it is parsed.
//
// # Neighbours
//
// internal/offline/repo renders such documents, and internal/offline/changes compares them.
// pkg/policy/k8s decodes the known kinds strictly.
//
// # Rules
//
// Aliases are expanded within a budget, so no walk of a document is endless.
//
// # Try it
//
//	bin/weir policy validate test/projects/testdata/loki
package manifests
