// Package bothends judges a connection between nodes. An agent knows what is in force only for its own pods, so each
// direction is taken from the agent that enforces it.
//
// Explain asks the source's agent for the connections of a question, because only that one knows the source's DNS
// answers. It then asks the other end's agent about each connection by its addresses, as a packet would arrive there.
// That agent may be in another cluster of the mesh. The answers are joined as fields, and the text is printed last.
//
// Wording prints any explanation for people, also that of one agent or of "weir policy explain". It works on the fields
// of an outline. An agent sends these only if it is asked with the parameter each; otherwise Outline reads them from
// the text.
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
