// Package podnamesmap holds the addresses that DNS answers opened, for each pod (weir_podnames).
//
// An entry gives an outside address the identity of its names, for the flows of one pod. It
// counts until its answer has expired and the pod has stopped using it.
//
// # Neighbours
//
// proxy/podnames writes the map. bpf/lib/names.h reads it, and prolongs
// an entry at each new flow. The agent reads it to explain drops.
//
// # Rules
//
// The programs check and prolong the times themselves, so that needs neither proxy nor agent.
//
// # After a restart
//
// The map is recognised by its pin <root>/maps/weir_podnames.
package podnamesmap
