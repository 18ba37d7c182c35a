// Package export writes flows to rotating files.
//
// # What
//
// An Exporter follows a settings file with a list of exports. Each export has filters, a
// mask and a file of JSON lines in the form of flow.ToEvent.
//
// # Neighbours
//
// Each export is a reader of pkg/flow/ring. Problems are warnings of package health.
//
// # Rules
//
// Wrong settings change nothing. A failed write leaves no part of a line; its flows are
// counted, and the next write begins with a notice of them. A slow or full disk delays no
// other reader. Lines are not synced to the disk.
//
// # After a restart
//
// A broken last line is cut off, and new lines are appended.
//
// # Try it
//
//	go test ./pkg/flow/export
package export
