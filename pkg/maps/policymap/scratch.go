package policymap

import (
	"slices"
	"sync"
)

// scratch is the memory that one update works in. The next update uses it again, because
// fresh memory, with its page faults, took longer than the work that is done in it.
type scratch struct {
	met           []bool
	adds, sorting []Line
	keys          []key
	entries       []entry
}

// scratches is a pool, so that an agent at rest returns this memory.
var scratches = sync.Pool{New: func() any { return new(scratch) }}

// resize makes a buffer n elements long; their values are arbitrary.
func resize[E any](buffer *[]E, n int) []E {
	*buffer = slices.Grow((*buffer)[:0], n)[:n]
	return *buffer
}
