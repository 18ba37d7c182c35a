package livecluster

import (
	"fmt"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/pkg/flow/transport"
)

// WithFlowsAdvice adds the next thing to try to the error of a call to an agent, a relay or the client of OpenFlows.
func WithFlowsAdvice(c *transport.Client, err error) error {
	if connect.IsWireError(err) {
		return fmt.Errorf("%s: %w", c.Address, err)
	}
	if c.Address == FlowsAddress {
		return fmt.Errorf("cannot read flows from %s: %w; see weir status --live, and try again", c.Address, err)
	}
	return fmt.Errorf("cannot read flows from %s: %w; check that the agent or relay runs, and the flags --server and --tls-dir", c.Address, err)
}
