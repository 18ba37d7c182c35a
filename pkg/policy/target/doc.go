// Package target resolves the ends of a question that stand for many ends.
//
// # What
//
// Catalog.Resolve turns the name of a Service or an Ingress, such as "svc:shop/api:80", into
// its backends, each with the port on which the connection arrives. Policies judge these
// connections; they never see the address or the port of a Service.
//
// Split divides a CIDR, or the world, into regions that every policy treats alike.
//
// Ask judges every connection for which a question stands: from each source to each
// backend, address or region. The Result groups them into parts that the same rules decide.
//
// For a headless Service, the name of a port means its targetPort, because that is the number in its SRV record.
//
// # Neighbours
//
// offline/testfile implements Cluster for a folder, and why for a running agent.
// policy/explain judges each connection; target/wire gives a Result the form of the API.
//
// # Rules
//
// Pure. A destination without backends is an error, never an empty answer. Backends count
// whether they are ready or not. A Result whose verdicts differ is mixed: it is neither
// allowed nor denied.
//
// # Try it
//
//	go test ./offline/folder -run 'ManyEnds|Question|CIDR'
//
// # JOIN internal/why/consensus
//
// Package consensus gives an explanation with parts the fields of a simple one, where the parts agree. A script that
// reads "egress" of a question about a cluster IP then works, although the answer has a part for each set of backends.
//
// Fill sets the directions and the source of the whole.
//
// # Neighbours
//
// pkg/policy/target calls it for one agent or a folder, and cli/bothends for the joined answers of several agents.
//
// # Rules
//
// The whole claims no verdict that one of its parts lacks or contradicts.
//
// # JOIN pkg/target/wire
//
// Package wire gives explanations the form of the API.
//
// # What
//
// Explanations converts a target.Result to the JSON types of api/v1.
//
// # Neighbours
//
// pkg/api answers GET /why with it; "weir policy explain" prints the same without an agent.
//
// # Rules
//
// Pure. It imports nothing that needs Linux.
package target
