// Package testmode connects a test to the way in which it is run: in its short or long form, and with Go's cache
// of results. It needs only the standard library, so that the tests of the portable packages can use it too.
//
// Go repeats a cached test only if its program has changed, or a file or variable that the test's own process
// has read. The functions DependOnFiles and DependOnKernel add the inputs that Go cannot see.
//
// # JOIN internal/testterm
//
// Package testterm gives a test a real pseudo-terminal, because weir prints some answers in another form on a terminal than into a pipe.
package testmode
