// Package hubble tests the Observer API, the relay and the page with the flows of real labs.
//
// # What
//
// A relay over three nodes with mutual TLS, and the scripts cli/ui/*.test.js in Chromium.
// states.test.js compares the page with packets on two nodes; RAPID_SEED chooses its changes.
//
// # Neighbours
//
// It runs the programs of make build. make deps installs Chromium and the browser's driver.
//
// # Rules
//
// The browser runs in a namespace without a network. If SCREENSHOTS names a folder, it gets
// a picture of each view in both themes. docs/page.png is the page.png of TestTheMapIsLegibleInChromium.
//
// # Try it
//
//	WEIR_KERNEL_TESTS=1 go test ./test/hubble
package hubble
