package routerpod

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

// MaxGrants is the room of the kernel's map.
const MaxGrants = 1024

// Grant lets a pod route a prefix.
type Grant struct {
	Namespace string
	Name      string // of a pod, or kind/name of its controller
	Prefix    netip.Prefix
}

// String returns the form that Parse reads.
func (g Grant) String() string { return fmt.Sprintf("%s/%s=%s", g.Namespace, g.Name, g.Prefix) }

// Names reports whether the grant is for a pod. controller is the pod's Kind/name, or empty.
func (g Grant) Names(namespace, pod, controller string) bool {
	return namespace == g.Namespace && (pod == g.Name || strings.EqualFold(controller, g.Name))
}

// Kinds are the controllers that a grant can name.
var Kinds = []string{"deployment", "statefulset", "daemonset", "replicaset"}

var grantForm = regexp.MustCompile(`^([a-z0-9-]+)/((?:(?i:` + strings.Join(Kinds, "|") + `)/)?[a-zA-Z0-9_.-]+)=(.+)$`)

// Unroutable has the blocks that cannot lie behind a router. The last is the source of a pod that is its own backend.
var Unroutable = []string{
	"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "255.255.255.255/32",
	"::/64", "fe80::/10", "ff00::/8", "fd57:6569:72::1/128",
}

// Parse reads the entries of the setting. The prefixes of the result do not overlap.
func Parse(entries []string) (grants []Grant, _ error) {
	if len(entries) > MaxGrants {
		return nil, fmt.Errorf("%d entries are more than %d; join neighbouring prefixes", len(entries), MaxGrants)
	}

	for _, entry := range entries {
		g, err := parseGrant(entry)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", entry, err)
		}
		for _, other := range grants {
			if other.Prefix.Overlaps(g.Prefix) {
				return nil, fmt.Errorf("%s overlaps with %s; give each address to one router", g, other)
			}
		}
		grants = append(grants, g)
	}
	return grants, nil
}

func parseGrant(entry string) (Grant, error) {
	parts := grantForm.FindStringSubmatch(entry)
	if parts == nil {
		return Grant{}, errors.New("write NAMESPACE/POD=PREFIX or NAMESPACE/KIND/NAME=PREFIX for each prefix; " +
			"KIND is deployment, statefulset, daemonset or replicaset")
	}

	prefix, err := netip.ParsePrefix(parts[3])
	if err != nil {
		return Grant{}, fmt.Errorf("%q is not a prefix; give one such as 10.8.0.0/24", parts[3])
	}
	if prefix != prefix.Masked() {
		return Grant{}, fmt.Errorf("the prefix has bits set after its length; write %s", prefix.Masked())
	}

	for _, block := range Unroutable {
		if prefix.Overlaps(netip.MustParsePrefix(block)) {
			return Grant{}, fmt.Errorf("the prefix overlaps with the reserved block %s; give only the networks behind the pod", block)
		}
	}
	return Grant{Namespace: parts[1], Name: parts[2], Prefix: prefix}, nil
}
