package meshapi

import _ "embed"

var (
	//go:embed weirpeers.yaml
	peerCRD string
	//go:embed weirpeernodes.yaml
	nodeCRD string
)

// CRDs returns the two CustomResourceDefinitions in YAML. That of WeirPeer comes last, because
// the operator takes it as the sign of a mesh.
func CRDs() []string { return []string{nodeCRD, peerCRD} }
