// Package names keeps the addresses that DNS answers taught, and writes weir_names.
//
// # What
//
// A Table knows for each address the toFQDNs selectors that match one of its names, each with
// its own expiry. The identity of that set of selectors goes into the kernel's map. The table
// also remembers the latest names, for listings and for selectors that arrive later.
//
// Its addresses count for all pods. It learns only for an older agent or from an older proxy;
// otherwise internal/proxy/podnames does.
//
// # Neighbours
//
// pkg/proxy/dns calls Learn. The agent (pkg/fqdn) numbers the sets of selectors; proxy/cmd
// carries requests and numbers between the two.
//
// # Rules
//
// An address never gets a selector that none of its names matched. While its set has no number,
// it has the number of a subset; a selector that has ended may stay 10 seconds longer then, so
// that the others are not interrupted. A limit keeps new addresses out and removes none.
//
// # After a restart
//
// The pinned map tells the addresses with their selectors, so a lost file closes nothing. The
// file adds the names.
//
// # Try it
//
//	go test ./pkg/proxy/names
package names
