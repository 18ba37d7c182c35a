// Package chained tests chained mode with real agents.
//
// Debian's CNI plugins, or routed veths with source rules, connect the pods.
//
// # Neighbours
//
// test/box starts the node.
package chained
