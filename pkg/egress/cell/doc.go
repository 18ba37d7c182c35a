// Package cell is the agent's module for the egress gateway.
//
// It constructs the router.Router, which is nil while the gateway is off, and connects it to the
// policies, the endpoints and the speaker.
//
// # Neighbours
//
// daemon/cmd lists the module. The module of the endpoints and that of the API use the Router.
//
// # Rules
//
// While the gateway is off, the module runs nothing after the start.
//
// # After a restart
//
// If the gateway is off now, the start removes what the last agent has left.
package cell
