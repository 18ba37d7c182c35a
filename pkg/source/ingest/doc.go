// Package ingest puts the objects of all sources in force. It takes changes by key and keeps an
// index for each dependency between objects, so a change costs what it changes.
//
// Workloads and policies take separate ways, because only policies must wait for the kernel:
//
//	API server ---- pods, Namespaces, Nodes, Services, slices ----> workloads ----> tables
//	     |                                                           ^     |
//	     | policies, groups          folders, REST policies          |     | references
//	     v                                 | Batch                   |     v
//	storedObjects ---------------------> commit ---------------------+-> policies
//	                                       |
//	                  label keys, then prefixes, then the disk, then the repository
//
// A registry decides which definition of an object counts. workloads removes the addresses that
// an object cannot own, and joins Services with their slices. policies translates a policy again
// when an object changes that it refers to. storedObjects has the present text of each
// policy and CIDR group of the API server, or the closed form of that text.
//
// # Neighbours
//
// pkg/source/cell makes the Pipeline, and other modules ask it what is in force or lost. pkg/k8s calls the methods of
// objects.Sink. pkg/source/filesource opens it with the stored versions of the folders, and calls Commit and Follow.
// Merge in offline/folder merges all objects at once, and is the reference for the tests.
//
// # Rules
//
//   - A Batch is atomic, and so is a joint list of the API server. Its policies are in force before its rows.
//   - Orders 6 to 8 of DESIGN.md hold for each change of policies, also for one that a reference causes.
//   - A change of the folders that cannot be stored holds back nothing of the API server.
//   - For the API server, the disk is a cache. If a write fails, the cache is marked as outdated, and
//     the change comes into force all the same.
//   - A change waits for its prefixes without a limit. Other changes pass it unless they depend on it.
//   - A reference to an unknown object is a warning. So is an address that a Pod cannot own; the rest of it counts.
//   - A pod of the API server waits for its Namespace, without whose labels it could escape a policy.
//   - A server that leaves its slice keeps its rights while it drains (draining.go).
//   - Only a refused object without a closed form keeps its last good version.
//   - An object in force that can be read nowhere is Lost. Pods that it may select keep their policy.
//
// # After a restart
//
// Open reads the stored policies and groups from pkg/source/lastgood. The first Commit comes after
// the lists of the API server, or after a snapshot that stands in for them (snapshot.go). With an outdated
// cache, the objects of the API server count as lost until one of these has a usable text of each.
//
// # Try it
//
//	go test ./pkg/source/filesource -run Incremental
package ingest
