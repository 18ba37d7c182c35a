// Package ingest puts the objects of all sources in force. It takes changes by key and keeps an
// index for each dependency between objects, so a change costs what it changes.
//
// Workloads and policies take separate ways, because only policies must wait for the disk:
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
// when an object changes that it refers to. storedObjects keeps the last good version of each
// policy of the API server, or else its closed form.
//
// # Neighbours
//
// pkg/k8s calls the methods of objects.Sink. pkg/filesource reads folders, and owns the Pipeline
// and its lock; its Load merges all objects at once, and is the reference for the tests.
//
// # Rules
//
//   - A Batch is atomic, and so is a joint list of the API server. Its policies are in force before its rows.
//   - Orders 6 to 8 of DESIGN.md hold for each change of policies, also for one that a reference causes.
//   - A change that cannot be stored, or that waits for label keys, holds back no workload of the
//     API server. New pods that an unstored policy may select are refused.
//   - A pod of the API server waits for its Namespace, without whose labels it could escape a policy.
//   - An object of the API server that cannot be read keeps its last good version.
//   - An object in force that can be read nowhere is Lost. Pods that it may select keep their policy.
//
// # After a restart
//
// Open reads the stored policies and groups from pkg/filesource/lastgood. Workloads of the API
// server are not stored: the first Commit comes after their lists.
//
// # Try it
//
//	go test ./pkg/filesource -run Incremental
package ingest
