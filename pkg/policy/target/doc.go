// Package target answers questions whose ends stand for many ends, such as a Service or a CIDR. It is pure, and imports
// nothing that needs Linux.
//
// Catalog.Resolve turns the name of a Service or an Ingress, such as "svc:shop/api:80", into its backends, each with
// the port on which the connection arrives. Policies judge these connections; they never see the address or the port of
// a Service. For a headless Service, the name of a port means its targetPort, because that is the number in its SRV
// record.
//
// Split divides a CIDR, or the world, into regions that every policy treats alike. Ask judges every connection for
// which a question stands: from each source to each backend, address or region. The Result groups them into parts that
// the same rules decide.
//
// Explanations converts a Result to the JSON types of api/v1. FillConsensus gives an explanation with parts the
// directions and the source of a simple one, where the parts agree. A script that reads "egress" of a question about a
// cluster IP then works, although the answer has a part for each set of backends.
//
// # Neighbours
//
// offline/testfile implements Cluster for a folder, and pkg/why for a running agent. pkg/policy/explain judges each
// connection. GET /why and "weir policy explain" give the same Explanations, and cli/bothends fills the consensus of
// several agents' answers.
//
// # Rules
//
//   - A destination without backends is an error, never an empty answer. Backends count whether they are ready or not.
//   - A Result whose verdicts differ is mixed: it is neither allowed nor denied.
//   - A whole explanation claims no verdict that one of its parts lacks or contradicts.
package target
