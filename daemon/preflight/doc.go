// Package preflight checks whether a host is fit for the agent.
//
// # What
//
// Node.Check runs all checks, for weir-agent preflight. Node.Watch repeats those about
// other software of the host, for weir status: network managers, firewalls, security
// modules and kube-proxy. Each problem comes with the command that solves it.
//
// # Neighbours
//
// daemon/cmd makes the Node from the agent's settings. Problems are warnings of pkg/health.
//
// # Rules
//
//   - A check changes nothing. Links are tried in a temporary network namespace.
//   - A daemon counts only if it runs in the agent's network namespace. Its files are read
//     through /proc/PID/root, so a container needs the host's PID namespace to see them.
//   - A check that cannot read its input reports that as a problem.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	sudo bin/weir-agent preflight
package preflight
