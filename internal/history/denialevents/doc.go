// Package denialevents tells the owner of a pod that its calls are denied, by a Kubernetes Event.
//
// The Event is on the client, whichever end has denied. So the internet causes none, and a scan marks only the scanner.
//
// # Rules
//
//   - The tenant of a namespace reads its Events. So they name no pod, Service, policy or node of another namespace,
//     and no path, which may hold a secret. The command has an opaque key for such a call.
//   - The command of an Event allows only the calls that the Event tells.
//   - A workload gets three Events from a node in half an hour. Jobs and pods without an owner also share a limit for
//     their namespace, because each of them is a workload of its own.
//
// # After a restart
//
// The limits begin anew. An Event that was just written has the same name again, so the API server keeps only one.
package denialevents
