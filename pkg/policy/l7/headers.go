package l7

import (
	"maps"
	"net/textproto"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// has reports whether the request has the header. A wrong value cannot hide beside the right
// one: several lines count as one list, and a second spelling of the name is a mismatch.
func (r Request) has(h types.HeaderMatch) bool {
	key := textproto.CanonicalMIMEHeaderKey(h.Name)
	if key == "Host" {
		return r.Host != "" && (h.Value == "" || h.Value == r.Host)
	}
	values := r.Headers[key]
	if len(values) == 0 || h.Value == "" {
		return len(values) > 0
	}
	for other := range r.Headers {
		if other != key && sameVariable(other, key) {
			return false
		}
	}
	return h.Value == strings.Join(values, ",")
}

var punctuation = strings.NewReplacer("_", "-", ".", "-")

// sameVariable reports whether servers in the style of CGI take two names for one header:
// X-User, X_User and, in PHP, X.User all become HTTP_X_USER.
func sameVariable(a, b string) bool {
	return len(a) == len(b) && strings.EqualFold(punctuation.Replace(a), punctuation.Replace(b))
}

// Act takes the actions of Decision.Mismatches. It changes the map h, which must not be nil,
// but none of its lists.
func Act(h Headers, mismatches []types.HeaderMatch) {
	for _, m := range mismatches {
		key := textproto.CanonicalMIMEHeaderKey(m.Name)
		if m.Mismatch == types.MismatchDelete || m.Mismatch == types.MismatchReplace {
			maps.DeleteFunc(h, func(other string, _ []string) bool { return sameVariable(other, key) })
		}
		if m.Mismatch == types.MismatchAdd || m.Mismatch == types.MismatchReplace {
			h[key] = append(slices.Clip(h[key]), m.Value)
		}
	}
}
