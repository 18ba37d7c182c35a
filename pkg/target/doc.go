// Package target resolves the ends of a question that stand for many ends.
//
// # What
//
// Catalog.Resolve turns the name of a Service or an Ingress, such as "svc:shop/api:80", into
// its backends, each with the port on which the connection arrives. Policies judge these
// connections; they never see the address or the port of a Service.
//
// # Neighbours
//
// offline/simulate fills a Catalog from a folder, and why fills one from a running agent.
//
// # Rules
//
// Pure. A destination without backends is an error, never an empty answer. Backends count
// whether they are ready or not.
//
// # Try it
//
//	go test ./pkg/target
package target
