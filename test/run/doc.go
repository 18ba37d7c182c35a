// Command run is the test runner behind "make test", "make e2e", "make e2e-ci" and "make race" (-race).
//
// # What
//
// It runs each test of a suite once, shows what failed, and proves from the
// test events that no kernel test was left out.
//
// # Rules
//
// A test is a kernel test when it calls testutils.Kernel, itself or through
// functions of its package: they are counted from the source. One that did not
// run, or was skipped, is a failure.
//
// A test that reaches test/box or test/kube/apiserver in the same way belongs to the suite e2e, like most
// of those below test/. All others form the suite quick, whose results Go caches.
// The suite ci has those tests of e2e that ci.txt lists, so a new end-to-end test costs CI nothing.
//
// # Try it
//
//	go run ./test/run ./pkg/bpf
package main
