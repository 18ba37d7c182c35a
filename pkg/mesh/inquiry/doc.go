// Package inquiry asks a peer's node what the answer of its kernel cannot tell.
//
// A kernel answers probes without an agent, and with an agent that no longer learns of new pods. Policies there
// then deny each new client. So an agent with peers listens on TCP port 4240 of its gateway addresses:
//
//	operator: "east\n"              the peer's name for the asking cluster
//	agent:    "weir true 1450\n"    whether it follows that cluster's pods, and the MTU of its own
//	operator: one packet of that size
//	agent:    the same bytes
//
// Agents of 0.5.0 do not listen. Other probes of the port take a handshake for an answer, as they do a reset.
//
// operator/mesh/services asks, and draws the conclusions.
package inquiry
