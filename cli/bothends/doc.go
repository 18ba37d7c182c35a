// Package bothends judges a connection between nodes. An agent knows what is in force only for its own pods, so each
// direction is taken from the agent that enforces it.
//
// Explain asks the source's agent for the connections of a question, because only that one knows the source's DNS
// answers. It then asks the other end's agent about each connection by its addresses, as a packet would arrive there.
// That agent may be in another cluster of the mesh. The answers are joined as fields, and the text is printed last.
//
// Each agent words its own direction, in the wording that the request names.
//
// "weir why" calls the package with clients from cli/kubeclient, and pkg/why answers on the nodes.
//
// # Rules
//
// A connection is denied if one end denies it, and allowed only if no end is left unjudged.
//
// # Try it
//
//	weir why --live shop/frontend svc:shop/api
package bothends
