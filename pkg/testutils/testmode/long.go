package testmode

import "os"

// Long reports whether the long forms of the tests run, as in "make soak".
func Long() bool { return os.Getenv("WEIR_SOAK") != "" }
