// Package whytext groups and prints the answers to a question about connections. It works on strings, so that the
// answers of one agent and the joined answers of several look the same.
//
// An Answer holds the pieces of one explanation until it is printed. Whoever has the facts of a piece words it, in the Style
// that the reader has asked for, and nobody takes it apart again.
// Group finds the parts, Overall the verdict of the whole, and Summary prints both.
//
// # Neighbours
//
// pkg/policy/explain, pkg/policy/target and cli/bothends call it.
//
// # Rules
//
// The whole is allowed only if each part is.
package whytext
