package api

// L7Rules lists the requests that are allowed. At most one list may be given.
type L7Rules struct {
	HTTP []HTTPRule     `json:"http,omitzero"`
	DNS  []FQDNSelector `json:"dns,omitzero"` // only at egress
}

// HTTPRule matches the requests that meet all its conditions; an empty one matches every request.
type HTTPRule struct {
	// Method is an RE2 expression for the whole method.
	Method string `json:"method,omitempty"`
	// Path is an RE2 expression for the whole path, with the query.
	Path string `json:"path,omitempty"`
	// Host is an RE2 expression for the whole host, in any case.
	Host string `json:"host,omitempty"`
	// Headers lists required headers as "Name: value", or as "Name" for any value.
	Headers       []string      `json:"headers,omitzero"`
	HeaderMatches []HeaderMatch `json:"headerMatches,omitzero"`
}

// HeaderMatch demands a header, or changes it.
type HeaderMatch struct {
	Name string `json:"name,omitempty"`
	// Value is compared exactly; empty means any value.
	Value string `json:"value,omitempty"`
	// Mismatch is LOG, ADD, DELETE or REPLACE, which all let the request pass. Empty means
	// that the rule does not match.
	Mismatch string `json:"mismatch,omitempty"`
}

// FQDNSelector selects DNS names. Exactly one field must be set.
type FQDNSelector struct {
	MatchName string `json:"matchName,omitempty"`
	// MatchPattern may have * for characters inside one label, and a leading **. for one or
	// more labels. A single * matches every name.
	MatchPattern string `json:"matchPattern,omitempty"`
}
