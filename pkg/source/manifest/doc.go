// Package manifest finds the YAML files of a folder, and reads the objects of a file as an agent does.
//
// The agent's watcher (pkg/source/filesource) and the commands without an agent (offline/folder) both use it, so
// they agree on what a folder holds. It reads Pods, Namespaces, Nodes, the policy kinds, Ingresses, and the kinds that
// policies refer to (Service, EndpointSlice, CiliumCIDRGroup). pkg/source/objects converts them.
//
// # Rules
//
//   - Subfolders are read, except hidden ones, links to folders, recipes (Recipe) and that of weir lab.
//   - Tests of policies and well-known kinds that change no verdict are skipped; so are unknown kinds, with one
//     warning each. A kind that may be a policy or a typing mistake makes its file wrong (kinds.go).
//   - A mistake in an Ingress, or in the ports of a Service or EndpointSlice, is a warning, because no policy depends
//     on them. Questions about such an object fail with the mistake.
package manifest
