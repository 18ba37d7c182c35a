package types

import (
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// NameMatch selects DNS names. It is a name or a pattern, in lower case and without a final
// dot. In a pattern, * stands for any letters, digits, hyphens and underscores inside one
// label, and a leading **. for one or more labels.
type NameMatch string

// AnyName matches every name.
const AnyName NameMatch = "*"

// Limits of DNS names, in bytes (RFC 1035).
const maxName, maxLabel = 253, 63

// CanonicalName returns a DNS name in lower case and without its final dot.
func CanonicalName(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' { // DNS folds ASCII only
			return r + 'a' - 'A'
		}
		return r
	}, strings.TrimSuffix(name, "."))
}

// ParseNameMatch reads a name or a pattern in any case, with or without a final dot.
func ParseNameMatch(s string) (NameMatch, error) {
	if s = CanonicalName(s); len(s) > maxName {
		return "", fmt.Errorf("it has %d characters, but a DNS name has at most %d", len(s), maxName)
	}
	if s == "**" {
		return AnyName, nil
	}
	for label := range strings.SplitSeq(strings.TrimPrefix(s, "**."), ".") {
		switch fixed := strings.ReplaceAll(label, "*", ""); {
		case label == "" || len(fixed) > maxLabel:
			return "", fmt.Errorf("each part between dots must have 1 to %d characters", maxLabel)
		case strings.Contains(label, "**"):
			return "", errors.New("** must be the whole first part, as in **.example.com")
		case !plainLabel(fixed):
			return "", errors.New("a DNS name has only letters, digits, hyphens, underscores and dots")
		}
	}
	return NameMatch(s), nil
}

func plainLabel(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' && r != '_'
	})
}

// IsPattern reports whether m has a wildcard.
func (m NameMatch) IsPattern() bool { return strings.Contains(string(m), "*") }

// Matches reports whether m selects a name, which may have any case and a final dot. Only
// AnyName matches a name with other characters than * stands for, such as an escaped dot.
func (m NameMatch) Matches(name string) bool {
	if name = CanonicalName(name); m == AnyName || !m.IsPattern() {
		return m == AnyName || string(m) == name
	}
	pattern, deep := strings.CutPrefix(string(m), "**.")
	extra := strings.Count(name, ".") - strings.Count(pattern, ".")
	if extra < 0 || deep != (extra > 0) {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		want := "*"
		if extra--; extra < 0 {
			want, pattern, _ = strings.Cut(pattern, ".")
		}
		if ok, _ := path.Match(want, label); !ok || label == "" || !plainLabel(label) {
			return false
		}
	}
	return true
}

// Example returns a name that m matches. For a pattern it is so unusual that, as a rule, only
// the patterns which cover all of m match it too.
func (m NameMatch) Example() string {
	if m == AnyName {
		m = "**.*"
	}
	return strings.ReplaceAll(strings.Replace(string(m), "**.", strings.Repeat("*.", 9), 1), "*", "0_0")
}

// Label is the label of the outside addresses that have a name which m selects.
func (m NameMatch) Label() labels.Label { return labels.New(labels.SourceFQDN, string(m), "") }

// Peer returns the peer that selects those addresses.
func (m NameMatch) Peer() Peer {
	s := labels.Equals(m.Label())
	return Peer{Labels: &s, Name: m}
}

// NameSet holds the identities of the addresses whose names match exactly these selectors.
type NameSet struct {
	Selectors []NameMatch              `json:"selectors"` // sorted
	IPv4      identity.NumericIdentity `json:"ipv4"`
	IPv6      identity.NumericIdentity `json:"ipv6"`
}

// NameSelectors returns the names and patterns among the peers of the policies and their server names
// at egress, sorted and each once; nil if there are none.
func NameSelectors(policies []*Policy) (out []NameMatch) {
	for _, p := range policies {
		for i := range p.Rules {
			if r := &p.Rules[i]; r.L7 != nil && r.Direction == Egress {
				out = append(out, r.L7.ServerNames...)
			}
			for _, peer := range p.Rules[i].Peers {
				if peer.Name != "" {
					out = append(out, peer.Name)
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Selecting returns those of the selectors that match one of the names, in their order.
func Selecting(selectors []NameMatch, names ...string) (out []NameMatch) {
	if len(names) == 0 {
		return nil
	}
	for _, m := range selectors {
		if slices.ContainsFunc(names, m.Matches) {
			out = append(out, m)
		}
	}
	return out
}

// NameLabels returns the labels of an outside address whose names the selectors match. Only
// the family of the address counts.
func NameLabels(a netip.Addr, selectors []NameMatch) labels.LabelArray {
	ls := []labels.Label{labels.WorldLabel(a)}
	for _, m := range selectors {
		ls = append(ls, m.Label())
	}
	return labels.NewLabelArray(ls...)
}
