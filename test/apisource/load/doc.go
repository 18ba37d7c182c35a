// Package load tests and measures what a real agent costs beside a real API server.
//
// A cluster has 100 pods on each Node, and a Service, an EndpointSlice and a NetworkPolicy for every
// ten. Only one Node has an agent. The tests interrupt its watches and fill its disk; the benchmarks
// time single changes beside the last release and kube-proxy, and measure the operator.
//
// # Neighbours
//
// test/box starts the node, and test/kube/apiserver the server. docs/performance.md has the figures.
//
// # Rules
//
// The first versions of most objects are written straight into etcd, which is many times faster.
// Each change goes through the API server.
//
// # Try it
//
//	make build && go test -run '^$' -bench 'Changes/pods=500$' -benchtime 1x ./test/apisource/load
package load
