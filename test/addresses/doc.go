// Package addresses tests the addresses of pods, and the identities of addresses, with real agents,
// packets and an API server.
//
// Nodes reboot, change their prefixes and find contradictory records. A reboot takes away all but
// the data directory. The identities are those of API servers, unknown pods, gateways, forwarded
// clients, and Pod objects with foreign addresses. A connection that must be denied passes at
// another point of the same test, so its server is known to answer.
package addresses
