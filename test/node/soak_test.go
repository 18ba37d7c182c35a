package node

import "github.com/weirnet/weir/pkg/testutils/testmode"

// times is how often a loop runs: that many times, and so many in the long form.
func times(short, soak int) int {
	if testmode.Long() {
		return soak
	}
	return short
}
