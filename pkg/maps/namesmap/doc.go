// Package namesmap holds the addresses that were learned from DNS answers (weir_names).
//
// # What
//
// An entry gives an outside address the identity of its names, until it expires.
//
// # Neighbours
//
// Written by a weir-proxy of 0.7.0, and emptied by its successor; read by bpf/lib/names.h and by pkg/proxy.
//
// # Rules
//
// The programs check the expiry themselves, so a dead proxy opens nothing for ever. They
// ignore entries for pods and nodes.
//
// # After a restart
//
// The map is recognised by its pin <root>/maps/weir_names.
//
// # Try it
//
//	go test ./pkg/maps/namesmap
package namesmap
