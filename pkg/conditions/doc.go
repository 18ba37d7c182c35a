// Package conditions finds problems by looking at the state of other modules.
//
// # What
//
// It warns of endpoints that are not ready, allow more than the node's mode or have no
// labels; of a kubelet's pods that have no endpoint;
// of port names that no pod has; of tables that are nearly full; and of state
// that was set aside. A warning is cleared when its cause is gone.
//
// # Neighbours
//
// Reads endpoints, policies, the ipcache and the maps; sets warnings in pkg/health. The
// agent looks every few seconds, and also when somebody asks for the status.
//
// # Rules
//
// A module that knows of a problem by itself sets the warning by itself.
//
// # After a restart
//
// Everything is looked at again; a warning's field Since is never earlier than the agent's start.
//
// # Try it
//
//	go test ./pkg/conditions
package conditions
