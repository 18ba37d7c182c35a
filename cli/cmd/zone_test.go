package cmd

import "time"

// The transcripts have times, which weir prints in the local zone.
func init() { time.Local = time.UTC }
