// Package livecluster reads the cluster of a kubeconfig: its objects, in the forms that the policy commands judge, and
// the answers, flows and history of its agents. It knows no flags, so that commands, the UI and cli/recording can share
// it.
//
// Reading objects needs no Weir in the cluster. A kind that cannot be listed is reported beside the others, because
// only the caller knows whether it can do without.
//
// OpenFlows gives a user's machine the flows of all nodes. It uses the cluster's relay if it can. The chart installs
// none by default, so otherwise it runs a relay (pkg/flow/relay) in this process, with one exec for each agent. The
// client is the same in both cases, and outlives the pods that it began with. Nothing listens on a port or a socket.
//
// A DepartedReader completes the agents' history with the copies of the nodes that have left or do not answer. It
// compares the clocks of the API server, the operator and the nodes, with minutes of slack. That decides only what the
// coverage says, and never a verdict. pkg/history/copies has the format.
package livecluster
