// Package folderview answers the questions of the page about a folder, without an agent.
//
// A View has the table of weir policy table. It explains a cell as an agent explains a flow,
// so the page needs only one panel for both.
//
// # Neighbours
//
// cli/cmd reads the folder, and gives the View to package ui.
//
// # Rules
//
// A cell may stand for many pods, addresses and ports. Its explanation is about one
// connection that has the cell's verdict.
//
// # Try it
//
//	bin/weir ui examples/shop
package folderview
