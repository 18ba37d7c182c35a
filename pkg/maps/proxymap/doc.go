// Package proxymap tells the programs where the proxy is (weir_proxy, weir_listeners).
//
// # What
//
// weir_proxy holds the index of the proxy's device, weir_listeners one socket for each
// protocol and family.
//
// # Neighbours
//
// pkg/proxy sets the device, weir-proxy puts its sockets, bpf/lib/proxy.h reads both.
//
// # Rules
//
// The kernel removes a socket when its last owner closes it or dies. The programs then
// refuse new flows at once.
//
// # After a restart
//
// The maps are recognised by their pins below <root>/maps.
//
// # Try it
//
//	go test ./pkg/maps/proxymap
package proxymap
