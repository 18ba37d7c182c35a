package flow

import "time"

// ExpiryText explains a denial after the end of a DNS answer.
func ExpiryText(expired time.Time) string {
	return "the DNS answer for this address expired at " + expired.UTC().Format(time.RFC3339) + "; look the name up again, or raise dns-min-ttl"
}
