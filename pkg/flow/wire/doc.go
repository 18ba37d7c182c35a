// Package wire converts flows to their JSON form.
//
// # What
//
// Event is the form of GET /flow, weir observe and exported files. Packet is the part of
// it that GET /monitor has. A Mask leaves fields out.
//
// # Neighbours
//
// Used by the packages of floor 4; api/v1/openapi.yaml describes the fields.
//
// # Rules
//
// A mask keeps time and type, and the whole of a notice of lost events.
//
// # Try it
//
//	go test ./pkg/flow/wire
package wire
