package settings

import (
	"fmt"
	"net/netip"
	"strings"
)

// ParseDenyResponse reports whether a value of deny-response asks for an answer.
func ParseDenyResponse(text string) (reject bool, err error) {
	if text != "none" && text != "reject" {
		return false, fmt.Errorf("%q is not known; give none or reject", text)
	}
	return text == "reject", nil
}

// ParsePrefixes reads prefixes that are separated by commas. An empty text has none.
func ParsePrefixes(list string) (out []netip.Prefix, _ error) {
	if list == "" {
		return nil, nil
	}
	for text := range strings.SplitSeq(list, ",") {
		p, err := netip.ParsePrefix(text)
		if err != nil || p.Addr().Is4In6() {
			return nil, fmt.Errorf("%q is not a prefix; give one such as 10.0.0.0/8", text)
		}
		out = append(out, p.Masked())
	}
	return out, nil
}
