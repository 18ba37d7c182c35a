// Package api answers the operations of the REST API below /endpoint.
//
// # What
//
// EndpointAPI reads requests into plain values, calls the endpoint manager and the creator,
// and turns their answers into the form of the spec.
//
// # Neighbours
//
// The daemon combines it with the handlers of pkg/api. Endpoints connects it to
// endpointmanager and endpoint/creator.
//
// # Rules
//
// This is the station api.accept: a wrong request is refused here with the name of the
// field, and changes nothing. Nothing else is decided here.
//
// # Try it
//
//	go test ./pkg/endpoint/api
package api
