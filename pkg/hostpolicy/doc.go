// Package hostpolicy enforces the policies with a nodeSelector on this node.
//
// # What
//
// The Enforcer resolves the policy of the node like that of a pod, and puts it into element 0 of
// weir_epconfig. The programs of bpf/bpf_host.c are attached from the start of the agent, so they
// know the node's flows before a policy selects it.
//
// A full table of flows keeps the established ones.
//
// # Neighbours
//
// pkg/policy/repository calls it after each change, pkg/datapath/upkeep for repairs, pkg/why for questions.
//
// # Rules
//
//   - The slot is filled first, then the word is stored, then the flag is set. A removal goes backwards.
//   - A change is in the kernel before the repository tells anybody else of it, except a withdrawal.
//   - With the mode off, nothing is loaded and no goroutine runs.
//   - Only the node's first host policy gets the grace. Neither a restart nor a reboot renews it.
//   - While an object is lost that may select the node, the kernel keeps its policy.
//   - The last policy is withdrawn a second late, because new labels of the node may follow.
//
// # After a restart
//
// Programs, flows and slot go on until the sources are read. host-policy.json in the data
// directory holds the end of the grace, and the node's last labels, which count while its Node
// object is missing. If that file is damaged, or the kernel enforces already, the grace is over.
// After a reboot, the TCP connections that the policy denies are reset once the programs run.
// One counts as inbound if a socket listens on its local port, or if only the peer's port is 32768 or higher.
// An agent that must wait for an API server first calls Restore, which enforces the snapshot in
// host-policy-boot.json. It has the addresses of nodes, API servers and CIDR rules, but not those of pods.
//
// # Try it
//
//	go test ./pkg/hostpolicy/...
package hostpolicy
