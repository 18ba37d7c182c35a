// Package fqdn gives identities to the DNS names that policies select.
//
// # What
//
// An outside address has the identity of the set of selectors (toFQDNs) that match its
// names. The Manager makes these sets ahead, so that a DNS answer waits for no policy map.
// The proxy asks with Want for a set that could not be foreseen.
//
// # Neighbours
//
// policy/repository has the selectors, and identity/cache the numbers. The proxy gets Sets and
// writes addresses into the kernel. pkg/api and pkg/why read the proxy's names from here.
//
// # Rules
//
//   - All policy maps know a number before the proxy gets it.
//   - Names are refreshed before a policy with a new selector is in force: the addresses that
//     the proxy knows get their new identities first. So a rule that is rewritten cuts no flow.
//     A policy waits for this for at most two seconds. The station fqdn of a build (pkg/endpoint)
//     sends the sets again if the proxy still lacks a selector, as after a restart.
//   - A number is released only after the proxy has dropped its set, and no address or flow has it.
//
// # After a restart
//
// Start acquires the numbers that the kernel still has, before any endpoint is built.
//
// # Try it
//
//	go test ./pkg/proxy/fqdn
package fqdn
