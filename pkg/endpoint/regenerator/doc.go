// Package regenerator builds endpoints and takes them down.
//
// # What
//
// It takes builds from the queue. A build resolves the policy, compares it with the
// kernel, loads programs if constants changed, swaps the policy, attaches the programs,
// exposes the addresses, and commits. Remove undoes this in the reverse order.
//
// # Neighbours
//
// Fed by endpoint.BuildQueue; drives policy/repository, maps, datapath and
// ipcache through small interfaces; observers see the committed row.
//
// # Rules
//
// The policy is in the kernel before the programs are attached. An address is exposed
// after them, and a deletion hides it first, beginning with the link. A failed build undoes its
// steps in reverse order and is retried with a growing delay. If a policy does not
// fit, its deny entries are written first; if even those do not fit, everything is
// denied (slot 0). The endpoint is then shown as degraded.
//
// # After a restart
//
// Adopt reads the slot in force from the endpoint's configuration in the kernel, so that
// the first build can keep or replace it. That build loads and attaches nothing if the programs on
// the link are current, and writes only the entries, settings and routes that differ.
//
// # Try it
//
//	go test -race ./pkg/endpoint/regenerator
//
// # JOIN internal/conntrack/purge
//
// Package purge ends the flows of pods that come and go, at a cost that does not depend on the number of
// flows. It notes their addresses in purgemap, and runs the sweeps that delete the flows later.
//
// # JOIN internal/ownership
//
// Package ownership hides from the code of endpoints who owns the links and addresses of pods.
//
// Owner has two implementations: Weir here, and Owner in pkg/chained/adopt.
//
// # Neighbours
//
// pkg/endpoint/cell chooses one, for creator, regenerator, survey, restorer and repair.
//
// # Rules
//
// These packages change links and routes, and take leases, only through the Owner.
package regenerator
