// Package testmode connects a test to the way in which it is run: in its short or long form, with Go's cache of
// results, and on a terminal. It builds on every system, so that the tests of the portable packages can use it too.
//
// Go repeats a cached test only if its program has changed, or a file or variable that the test's own process has read.
// The functions DependOnFiles and DependOnKernel add the inputs that Go cannot see.
//
// On Linux a test can get a real pseudo-terminal, because weir prints some answers in another form on a terminal than
// into a pipe.
package testmode
