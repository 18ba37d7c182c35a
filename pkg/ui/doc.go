// Package ui serves the page of weir ui.
//
// # What
//
// The folder page holds the page as it is served: JavaScript modules without a build step.
// Page passes its questions to an agent, a relay or a folder. In the map, levels.js shows one of three
// levels, which graph.js sums up to cards and arrows. columns.js arranges them once, by dagre and untangle.js, and places.js
// adds later cards without moving any. drawing.js draws them inside viewport.js. A level that would shrink below 70%
// opens in matrix.js.
//
// The server says which connections are routine (routine.go), which audited ones are allowed by now (audits.go), which
// denied ones need no action (denials.go), which workloads share a card (cards.go), which are open (open.go), who has a
// node's address (nodes.go), which workloads are settled, and what unapplied files would cut.
//
// The agents are asked about 200 audited rows at each reading of the history, and the tags of settled workloads are
// renewed every minute. Ports are folded if they are at most 4,096 apart; a range of the history is folded with any
// such port. The table of a folder shows 40 rows and columns at a time.
//
// The map says how many connections its switches turn into marks. Behind a proxy, the last slash of the path prefix is optional.
//
// The panel does not judge an allowed request again, because its flow lacks the headers. For an older connection, it
// shows the present rule if the verdict is still the same. A suggested policy has at most the labels of the workload's
// spec.selector, which is why the UI may list workloads.
//
// The menus and the filter line apply together. They are part of the URL, like the view and the selection, so reloading
// and the back button work. For a folder, a notice lists what was not read. All polls of a table of flows must reach the
// process that holds its feed, which is why the UI in a cluster has only one replica.
//
// The line below the map gives the time that the shortest record of any node covers, and says why a workload has no tag.
// Harmless calls of unknown pods are listed, but not drawn.
// The list beside the map has every connection of the level, with the cut and the denied ones first. A click on an
// arrow lists its connections. A notice says if the map has left out ports or pairs.
//
// A scraper calls three workloads on one port, or five on any ports. At least one of them is in another namespace, and the
// scraper has no callers outside the cluster.
//
// Audited rows take turns to be judged by the agents, except widened ones, which need a later flow.
// A later flow clears an audited row only if the same
// end has allowed it, and never that of an HTTP request, which needs the verdict of an agent. Both ways need a history.
// The panel of an older connection says on how many days it was seen.
//
// # Neighbours
//
// cli/cmd gives it the parser of filters, the comparison of policies and the unapplied files. test/hubble
// runs browser.test.js, layout.test.js and map.test.js in Chromium.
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
