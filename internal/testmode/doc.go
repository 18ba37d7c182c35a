// Package testmode tells a test which of its forms to run. It has no dependencies, so that the tests of
// the portable packages can ask it too.
package testmode
