// Package denialevents tells the teams at both ends of a denied call, by Kubernetes Events.
//
// The client gets one, whichever end has denied. The server gets one if it has denied a node or a pod of another
// namespace, because its team cannot read the client's. The internet causes none.
//
// # Rules
//
//   - The tenant of a namespace reads its Events. So they name no pod, Service, policy or node of another namespace,
//     and no path, which may hold a secret. The command has a sealed key for such a call or client.
//   - The server's team learns the caller's namespace, because it needs that for a rule.
//   - The command of an Event allows only the calls that the Event tells.
//   - A workload gets three Events from a node in half an hour, and three more as a server. Jobs and pods without an
//     owner also share a limit for their namespace, because each of them is a workload of its own.
//
// # After a restart
//
// The limits begin anew. An Event that was just written has the same name again, so the API server keeps only one.
package denialevents
