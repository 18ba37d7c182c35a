// Package livecluster reads the cluster of a kubeconfig: its objects, in the forms that the policy commands judge, and
// the ways to its agents. It knows no flags, so that commands, the UI and cli/internal/recording can share it.
//
// Reading objects needs no Weir in the cluster. A kind that cannot be listed is reported beside the others, because
// only the caller knows whether it can do without.
package livecluster
