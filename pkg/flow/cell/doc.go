// Package cell is the agent's module for the history of flows.
//
// # What
//
// The module "hubble": events of the kernel's ring get their names and go to the history,
// with ended connections, requests of the proxy and changes of the agent. It also runs the exports,
// and the recorder of distinct connections.
//
// A starting agent leaves events in the kernel until it knows the pods of other nodes, but for at most 15 seconds.
//
// # Neighbours
//
// The api and metrics cells read the history.
//
// # Rules
//
// Wiring only: constructors open and read, steps start.
// One goroutine reads the ring. It starts before all other steps, because a full ring
// loses events.
//
// # After a restart
//
// The history begins anew, with the events and losses of the time without an agent.
//
// # Try it
//
//	bin/weir-agent hive
//	go test ./daemon/cmd -run TestEachModuleStartsAlone
//
// # JOIN pkg/hubble/server/cell
//
// Package cell is the agent's module for the Observer API.
//
// # What
//
// The module "observer": gRPC on a unix socket and, if an address is set, on TCP with mutual TLS.
//
// # Neighbours
//
// It takes values of other modules, and gives none.
//
// # Rules
//
// Wiring only. The socket gets the mode and group of the REST socket.
package cell
