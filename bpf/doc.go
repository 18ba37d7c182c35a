// Package bpf embeds the C sources of the data plane and the objects that were
// compiled from them at build time.
//
// # What
//
// Sources holds bpf_lxc.c and lib/*.h, Objects the folder objects. The programs of a pod
// are weir_from_container (all that a pod sends) and weir_to_container (all that
// the node sends to it): entry programs with the endpoint's constants, which jump
// into weir_from_body and weir_to_body, one pair for all endpoints of a shape.
// weir_from_fast4 and weir_from_fast6 run before weir_from_body and handle
// the ordinary packets (lib/fastpath.h), also SYNs (lib/fastopen.h) and those of Services (lib/fastlb.h).
// They leave segments for the tunnel to weir_to_tunnel (lib/vxlan.h).
// lib/admit.h decides whether a packet may pass, for programs of any kind.
// lib/lb.h translates the addresses of Services.
// bpf_proxy.c compiles the same programs with ENABLE_L7, for nodes with HTTP or DNS rules
// (lib/legs.h, lib/proxy.h, lib/names.h).
// bpf_router.c compiles the bodies for the packets that router pods forward (lib/router.h).
// bpf_nodeport.c translates for outside clients, with a fast path of its own (lib/fastnat.h).
// bpf_outside.c takes outside traffic around the stack, if the setting outside-traffic says so.
// bpf_overlay.c has the programs of the VXLAN device.
// bpf_host.c has the programs of host policy, for hooks of netfilter (lib/netfilter.h).
//
// # Neighbours
//
// Read by pkg/datapath/loader, which adds shape.h and compiles. The structs of
// lib/types.h have twins in pkg/maps/* and pkg/flow/monitor; pkg/flow/drop is generated
// from lib/drop_reasons.h.
//
// # Rules
//
// Every packet is counted once in weir_metrics, and every drop goes through
// drop() in lib/drop.h. A policy word is read before the addresses and the
// policy are looked up, so a race can cost one more judgement but never a stale
// allow. A frame counts as the pod's own if it has the pod's IP address as its source; its
// source MAC is learned, and refused only if no link can have it. Constants live
// only in entry programs, in .rodata.config, with no zero 32-bit word. Functions
// marked OUT_OF_LINE are global, so that the verifier reads each once: keep them
// off the path of an established flow. A new feature goes into the full path; the fast
// path must then give up on the packets that the feature concerns.
//
// # After a restart
//
// Programs keep running with the maps that they were loaded with. Ours have
// names that begin with weir_. Old and new programs may run side by side with
// conntrack tables of different sizes: see find_live in lib/conntrack.h.
//
// # Try it
//
//	go test ./bpf
package bpf
