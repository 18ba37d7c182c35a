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
// connection that has the cell's verdict, and its remedy is for all of them. All answers are about the
// files as the last Table has read them. The page watches Stamp, and asks for a new table when that changes.
//
// # Try it
//
//	bin/weir ui examples/shop
package folderview
