package explain

import (
	"maps"
	"slices"
)

// ForwardedHeaders returns the request's headers as "Name: value", if the source's proxy acts on them. The
// destination's policy judges these.
func (e Explanation) ForwardedHeaders() (headers []string, changed bool) {
	if e.Egress == nil || e.Egress.Proxy == nil || len(e.Egress.Proxy.Mismatches) == 0 {
		return nil, false
	}
	forwarded := e.Request.after(e.Egress.Proxy.Mismatches).headers
	for _, name := range slices.Sorted(maps.Keys(forwarded)) {
		for _, value := range forwarded[name] {
			headers = append(headers, name+": "+value)
		}
	}
	return headers, true
}
