// Package lbmap holds the frontends and backends of Services for the programs.
//
// # What
//
// weir_services maps a frontend to a run, which is a sorted list of backends in
// weir_backends. weir_svcflows holds the table in which the programs keep the backend of each
// flow, and weir_hairpins that for pods which are their own backends. These tables exist only
// while there are frontends. The load balancers, external IPs and node ports that pods call
// have keys of their own (AsExposed). Sockets are the further maps of the socket hooks. Outside is a
// second set of these maps, for bpf/bpf_nodeport.c, with source ranges, Maglev tables and flows.
//
// # Neighbours
//
// pkg/datapath/pinned opens the maps, pkg/service writes them, bpf/lib/lb.h reads them.
//
// # Rules
//
// A run never changes. Set writes a new one and then switches the frontend with one update,
// so a packet sees either all old backends or all new ones. Sweep deletes old runs later.
//
// # After a restart
//
// The number of a run is a hash of its backends, so Set writes nothing for an unchanged
// frontend, and no file is needed. Sweep also finds runs that a killed agent left half written.
//
// # Try it
//
//	go test ./pkg/maps/lbmap
package lbmap
