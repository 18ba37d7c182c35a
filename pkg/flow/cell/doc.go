// Package cell has the agent's modules for flows. It only wires them: constructors open and read, and steps start.
//
// In the module "hubble", events of the kernel's ring get their names and go to the history, with ended connections,
// requests of the proxy and changes of the agent. It also runs the exports, and the recorder of distinct connections.
// The modules of the API and the metrics read the history.
//
// The module "observer" serves the Observer API by gRPC: on a unix socket, which gets the mode and group of the REST
// socket, and, if an address is set, on TCP with mutual TLS.
//
// # Rules
//
// One goroutine reads the ring. It starts before all other steps, because a full ring loses events. A starting agent
// leaves events in the kernel until it knows the pods of other nodes, but for at most 15 seconds.
//
// # After a restart
//
// The history begins anew, with the events and losses of the time without an agent.
package cell
