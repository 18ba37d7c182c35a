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
//	go test ./cli/folder -run 'ManyEnds|Question|CIDR'
package target
