package egress

import "fmt"

// EndsAtGateway is the Source of a connection to an address of the gateway itself.
const EndsAtGateway = "the pod itself, and ends at that node"

// Path says how a connection leaves the cluster, for people. It is zero if no policy selects the connection.
type Path struct {
	Policy  string `json:"policy"`
	Gateway string `json:"gateway,omitempty"` // the node, or words for the possible ones
	Source  string `json:"source,omitempty"`  // the address, or words if only the gateway knows it
	Problem string `json:"problem,omitempty"` // why the packets are dropped
}

// String continues a sentence about a connection: "leaves by n2 as 198.51.100.80".
func (p Path) String() string {
	switch {
	case p.Policy == "":
		return "leaves without a gateway"
	case p.Problem != "":
		return "is dropped, because " + p.Problem
	}
	return "leaves by " + p.Gateway + " as " + p.Source
}

// WithPolicy describes the path like String, and names its policy if it has one.
func (p Path) WithPolicy() string {
	if p.Policy == "" {
		return p.String()
	}
	return fmt.Sprintf("%s (%s %s)", p, Kind, p.Policy)
}
