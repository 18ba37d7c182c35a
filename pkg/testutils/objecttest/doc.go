// Package objecttest gives tests the compiled BPF objects. It takes those of "make build" if they match the
// sources, because clang needs many seconds for each.
package objecttest
