// Package ui serves the web UI, on a user's machine ("weir ui") or in the relay's pod ("weir serve-ui"). Page passes
// the browser's questions to an agent, a relay or a folder. The page changes nothing and loads nothing from elsewhere.
// cli/cmd gives it the parser of filters, the comparison of policies and the unapplied files.
//
// # The map
//
// A cluster has too many connections to draw, so the map must know which ones need attention. The server decides that,
// because it has the history and can ask the agents. It gives each connection one state from the rows of both ends
// (connections.go), and each state of a pair and port its own edge (edges.go). It says which connections are routine
// (routine.go), and which audited ones are allowed by now (audits.go). It also says which workloads share a card
// (cards.go), are open (open.go) or settled (settled.go), who has a node's address (nodes.go), and what unapplied files
// would cut (unapplied.go).
//
// The page says what it leaves out, so that a tidy map cannot pass for a complete one. All its state is in the URL, so
// reloading and the back button work.
//
// The directory page/ holds the page as it is served: JavaScript modules without a build step. In the map, levels.js
// shows one of three levels, which graph.js sums up to cards and arrows. columns.js arranges them once, by dagre and
// untangle.js, and places.js adds later cards without moving any. drawing.js draws them inside viewport.js. A level
// that would shrink below 70% opens in matrix.js.
//
// vendor.sh copies the libraries of package-lock.json to page/lib, so a Go build needs no Node.js. test/hubble runs the
// files *.test.js in Chromium, and test/kube runs laptop.test.js.
//
// # Folders
//
// A FolderView answers for a folder, without an agent. It has the table of "weir policy table", and explains a cell as
// an agent explains a flow, so the page needs only one panel for both. A cell may stand for many pods, addresses and
// ports. Its explanation is about one connection that has the cell's verdict, and its remedy is for all of them. All
// answers are about the files as the last Table has read them. The page watches Stamp, and asks for a new table when
// that changes. If the table would be too large, the page gets only the cells that allow something.
//
// # Remedies
//
// RemedyFor takes the explanation of a denied flow, and returns the smallest policies that would allow it, one for each
// end that denies. They are additions, so they can be applied without editing any other. offline/suggest writes them,
// and offline/proposal chooses their kind. Where an addition cannot help, as under a deny rule, there is no YAML but
// the reason. A policy never isolates the pod of the flow if that pod was open.
//
// RemedyDirectory.ForCell does the same for a cell of a directory's table. There all ends are known, so the policies
// name exactly those of the cell. Where no selector or port can do that, a comparison of both clusters says what else
// they open.
//
// # Access
//
// With Handler, every path begins with a secret, because other users and other web pages can reach a loopback port.
// SharedHandler is for the cluster. It works under any prefix, and none of its answers is a long stream.
//
// In a cluster, the server admits only the clients that the owner has named in Access. It refuses the others itself,
// because nobody may enforce a NetworkPolicy while Weir only audits. A request is admitted on one of three kinds of
// evidence:
//
//   - Both ends of its connection are loopback addresses, as with kubectl port-forward.
//   - The API server says that its address belongs to a ready pod that the owner has selected.
//   - Its client has a certificate of the owner's authority.
//
// Its Host must also be a name that the owner has given, against DNS rebinding. No header ever admits a request.
//
// Pods' addresses are reused, so there is no watch whose cache could be stale: each connection is judged by an answer
// that is younger than it. Without an answer the request is refused. A node's address is no evidence, because all pods
// in the host's network have it, and others get it by NAT. A refusal tells nothing about the cluster.
//
// # Try it
//
//	bin/weir lab demo examples/shop --ui
package ui

//go:generate sh vendor.sh
