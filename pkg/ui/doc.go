// Package ui serves the page of weir ui.
//
// # What
//
// The directory page/ holds the page as it is served: JavaScript modules without a build step.
// Page passes its questions to an agent, a relay or a folder. In the map, levels.js shows one of three
// levels, which graph.js sums up to cards and arrows. columns.js arranges them once, by dagre and untangle.js, and places.js
// adds later cards without moving any. drawing.js draws them inside viewport.js. A level that would shrink below 70%
// opens in matrix.js.
//
// A cluster has too many connections to draw, so the map must know which ones need attention. The server decides that,
// because it has the history and can ask the agents. It gives each connection one state from the rows of both
// ends (connections.go), and each state of a pair and port its own edge (edges.go). It says which connections are
// routine (routine.go), and which audited ones are allowed by now (audits.go). It also says which workloads
// share a card (cards.go), are open (open.go) or settled (settled.go), who has a node's address (nodes.go), and what
// unapplied files would cut (unapplied.go).
//
// The page says what it leaves out, so that a tidy map cannot pass for a complete one. All its state is in the URL, so
// reloading and the back button work.
//
// # Neighbours
//
// cli/cmd gives it the parser of filters, the comparison of policies and the unapplied files. test/hubble
// runs the files *.test.js in Chromium, and test/kube runs laptop.test.js.
//
// # Rules
//
// With Handler, every path begins with a secret, because other users and other web pages can reach a
// loopback port. SharedHandler is for the cluster, where cli/internal/uiserver admits the clients. It works
// under any prefix, and none of its answers is a long stream. The page changes nothing and loads nothing from elsewhere.
// vendor.sh copies the libraries of package-lock.json to page/lib, so a Go build needs no Node.js.
//
// # Try it
//
//	bin/weir lab demo examples/shop --ui
package ui

//go:generate sh vendor.sh
