package startup

// Names of the agent's steps that steps of other modules need.
const (
	API       = "serving the API"
	Sources   = "reading policies and pods"
	Node      = "reading the addresses of the node"
	Store     = "reading the shared store"
	Addresses = "writing the identities of addresses"
	Names     = "giving identities to DNS names"
	Ports     = "reading the ports of pods on other nodes"
	Datapath  = "loading the data plane"
	Endpoints = "restoring endpoints"
	Host      = "writing the host policy"
	Frontends = "writing the Services"
	Builds    = "building endpoints"
	CaughtUp  = "applying the changes that came while no agent ran"
	Requests  = "carrying out queued deletions"
	Waited    = "waiting for the endpoints"
	Pruned    = "releasing unused identities"
	Services  = "waiting for the Services"
	Runtime   = "writing the CNI configuration"
)
