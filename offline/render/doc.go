// Package render writes truth tables and differences for people.
//
// # What
//
// Text, Lab, CSV, Markdown, Dot, SVG and HTML write tables. DiffText and DiffSummary write
// a difference with its summary, in which the most dangerous changes come first.
//
// Connections that change in the same way share a line, which is followed by the rules of the end whose verdict
// changed.
//
// # Neighbours
//
// offline/simulate computes tables and differences; "weir policy" chooses the format.
//
// # Rules
//
// Pure; the only errors are those of the writer. Names come from the files of a pull
// request, so every format escapes them. Colour never carries a meaning alone.
//
// # Try it
//
//	bin/weir policy table examples/shop -o svg > shop.svg
package render
