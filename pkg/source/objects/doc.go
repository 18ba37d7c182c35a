// Package objects converts Kubernetes objects to the rows of pkg/workload and to policies. Files
// and the API server share it, so an object means the same wherever it comes from.
//
// Pod, Namespace, Node, Service and Slice take a typed object. Their k8s.Document only names it in
// errors, so one from an API server needs no text. FromServer and DecodeStored make an Object, the
// unit in which pkg/source/ingest takes changes. addresses.go says which addresses an object may claim.
//
// # Neighbours
//
// pkg/source/manifest decodes files strictly and then calls the converters. pkg/k8s gives its objects to a Sink.
//
// # Rules
//
// A mistake on which no policy depends, such as a wrong port of a Service, is tolerated: the row
// has its text, and the object counts. A value that an API server has accepted never makes its object unreadable (normalize.go).
package objects
