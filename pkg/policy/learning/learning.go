package learning

import (
	"errors"
	"net/netip"
	"slices"
	"time"
)

// The policy, and the annotation with its deadline in RFC 3339.
const (
	Kind       = "CiliumClusterwideNetworkPolicy"
	Name       = "weir-learn"
	Annotation = "weir.net/expires"
)

// MaxDuration is how far ahead a deadline may be.
const MaxDuration = time.Hour

// EndCommand ends the learning of any session.
const EndCommand = "kubectl delete ciliumclusterwidenetworkpolicy " + Name

// Deadline returns the zero time for any other object.
func Deadline(kind, name string, annotations map[string]string) (time.Time, error) {
	text, has := annotations[Annotation]
	if !has || kind != Kind || name != Name {
		return time.Time{}, nil
	}

	deadline, err := time.Parse(time.RFC3339, text)
	if err != nil || deadline.IsZero() {
		return time.Time{}, errors.New("is no time in RFC 3339; delete the policy, and run weir policy learn again")
	}
	return deadline.UTC(), nil
}

// Unopened returns the addresses whose verdicts learning leaves as they are.
func Unopened() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("169.254.0.0/16"),
		netip.MustParsePrefix("fe80::/10"),

		// In IPv6, the metadata servers of AWS and Google Cloud have unique local addresses instead.
		netip.MustParsePrefix("fd00:ec2::/32"),
		netip.MustParsePrefix("fd20:ce::254/128"),
	}
}

// IsUnopened reports whether an address is one of those.
func IsUnopened(addr netip.Addr) bool {
	return slices.ContainsFunc(Unopened(), func(p netip.Prefix) bool { return p.Contains(addr) })
}
