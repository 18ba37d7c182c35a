// Package eventsmap reads the ring of events from the data plane (weir_events).
//
// # What
//
// Map is the ring buffer. Map.Run reads it at regular intervals, because the programs
// never wake up a reader. Shares counts the events of each endpoint (weir_shares).
//
// # Neighbours
//
// Written by the programs in bpf/, read by pkg/flow/monitor, which decodes the records.
//
// # Rules
//
// A ring has one reader. Every producer uses BPF_RB_NO_WAKEUP, because a single record
// with this flag also suppresses the wake-ups of all others. So the reader polls: every
// 20 ms while records arrive (below 10 ms it would spin), and less and less often, down
// to every 200 ms, while none arrive. The ring must have room for all records of that
// time. The programs count events that found no room in weir_metrics. An endpoint may
// send 2,000 drops and 4,000 other events per second and CPU, but only 128 of each while
// the ring is more than three quarters full. Further events are only counted in Shares,
// so that a flood of one pod does not hide the events of others.
//
// # After a restart
//
// The ring is recognised by its pin path <root>/maps/weir_events; records that
// came while no agent ran are read first, and Spill makes room until the agent can take them.
// If another size is asked for, a new ring takes the pin over, and Run reads the former one beside it until TakeOver says that
// no program writes to it any more; then it is read to the end and removed. The kernel
// stores how far a ring was read, so no record is read twice, even if an agent is killed.
//
// # Try it
//
//	go test ./pkg/maps/eventsmap
package eventsmap
