// Package regenerator builds endpoints and takes them down.
//
// It takes builds from an endpoint.BuildQueue. A build resolves the policy, compares it with the kernel, loads programs
// if constants changed, swaps the policy, attaches the programs, exposes the addresses, and commits. Remove undoes this
// in the reverse order. The policy repository, the maps, the data plane and the ipcache are reached through small
// interfaces, and observers see the committed row.
//
// An Owner hides who owns the links and addresses of pods. It has two implementations, WeirOwner and the Owner of
// pkg/chained/adopt, of which pkg/endpoint/cell chooses one. The code that creates, builds, restores and repairs
// endpoints changes links and routes, and takes leases, only through the Owner.
//
// A Purger ends the flows of pods that come and go, at a cost that does not depend on the number of flows. It notes
// their addresses in pkg/maps/purgemap, and runs the sweeps that delete the flows later.
//
// # Rules
//
// The policy is in the kernel before the programs are attached. An address is exposed after them, and a deletion hides
// it first, beginning with the link. A failed build undoes its steps in reverse order and is retried with a growing
// delay. If a policy does not fit, its deny entries are written first; if even those do not fit, everything is denied
// (slot 0). The endpoint is then shown as degraded.
//
// # After a restart
//
// Adopt reads the slot in force from the endpoint's configuration in the kernel, so that the first build can keep or
// replace it. That build loads and attaches nothing if the programs on the link are current, and writes only the
// entries, settings and routes that differ.
package regenerator
