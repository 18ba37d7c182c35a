// Package cmd holds the verbs of the CNI plugin (spec 1.1): ADD, DEL, CHECK,
// STATUS, GC and VERSION.
//
// # What
//
// ADD leases addresses and makes the link at the same time. Then it asks the agent for
// the endpoint and configures the pod's end at the same time, and returns when the
// endpoint is ready and both ends can send. DEL undoes this in reverse order. CHECK
// compares the pod's end with the result of the plugin chain, and its MAC address with
// the one to which the node delivers.
//
// With the key "chained", another plugin has connected the pod. The verbs of chained.go then only tell the agent of its link.
//
// # Neighbours
//
// A container runtime starts the plugin. It calls the agent through pkg/api/client, but
// builds links itself, because the agent cannot open a container's namespace.
//
// # Rules
//
// The link's end on the node stays down and has no route until the policy is in force;
// then the agent opens it. An ADD that fails leaves nothing behind; if an ADD is
// killed, DEL alone cleans up after it. In the first 25 ms, SIGINT and SIGTERM kill an ADD.
// After that, they make it undo its steps and fail. DEL succeeds for everything that is gone
// already, and writes its request to a queue on disk while the agent is down. An error
// names the station at which the ADD waited.
//
// # After a restart
//
// The plugin keeps nothing in memory. It knows the link of an attachment by the name of
// the end on the node, which HostName makes from the attachment.
//
// # Try it
//
//	go test ./plugins/weir-cni/...
package cmd
