package cmd

import "github.com/weirnet/weir/offline/ci"

// Short names for the tables of the gate's tests.
const (
	ciPassed = ci.Passed
	ciFailed = ci.Failed
)
