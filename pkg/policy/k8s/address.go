package k8s

import (
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// block translates a prefix with its excepts. Pods means that it also matches addresses
// of pods and nodes, like an ipBlock. It returns nil if it reported a problem.
func (t *translator) block(cidr string, except []string, cidrPath, exceptPath string, pods bool) *types.CIDRPeer {
	prefix, ok := t.prefix(cidr, cidrPath, !pods)
	b := &types.CIDRPeer{Prefix: prefix, Pods: pods}
	for i, e := range except {
		at := fmt.Sprintf("%s[%d]", exceptPath, i)
		p, good := t.prefix(e, at, false)
		switch {
		case !good || !ok:
			ok = false
			continue
		case p.Addr().Is4() != prefix.Addr().Is4():
			t.fail(at, "%s and the block %s are of different families; give a prefix of the same family", p, prefix)
			ok = false
		case p.Bits() < prefix.Bits() || !prefix.Contains(p.Addr()) || pods && p.Bits() == prefix.Bits():
			t.fail(at, "%s is not inside the block %s; give a part of the block", p, prefix)
			ok = false
		}
		b.Except = append(b.Except, p)
	}
	if !ok {
		return nil
	}
	return b
}

// prefix reads a prefix. If bare is true, it also accepts a single address and returns
// the prefix with this address alone. It sets the host bits to 0.
func (t *translator) prefix(s, path string, bare bool) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(s)
	if a, aerr := netip.ParseAddr(s); err != nil && aerr == nil && a.Zone() == "" {
		p = netip.PrefixFrom(a, a.BitLen())
		if err = nil; !bare {
			t.fail(path, "%q has no prefix length; write %s for this single address", clip(s), p)
			return netip.Prefix{}, false
		}
	}
	if err != nil {
		t.fail(path, "%q is not an address prefix; write for example 10.0.0.0/8 or 2001:db8::/32", clip(s))
		return netip.Prefix{}, false
	}
	return labels.CanonicalPrefix(p), true
}

// portRange checks a numeric port and the end of its range. End is 0 for a single port.
func (t *translator) portRange(first int64, last *int32, path string) (port, end uint16) {
	if first < 1 || first > 65535 {
		t.fail(path+".port", "is %d; give a number from 1 to 65535", first)
		return 0, 0
	}
	port = uint16(first)
	if last == nil {
		return port, 0
	}
	if *last > 65535 || int64(*last) < first {
		t.fail(path+".endPort", "is %d; give a number from %d (the port) to 65535", *last, first)
		return port, 0
	}
	if int64(*last) > first {
		end = uint16(*last)
	}
	return port, end
}

// portName checks the name of a port (RFC 6335, as Kubernetes limits it).
func (t *translator) portName(name, path string) string {
	if len(validation.IsValidPortName(name)) == 0 {
		return name
	}
	var first, last uint16
	switch _, noRange := fmt.Sscanf(name, "%d-%d", &first, &last); {
	case noRange == nil && strings.HasSuffix(path, ".port"):
		t.fail(path, "%q is neither a port number nor a port name; for a range, give %d as port and %d as endPort", clip(name), first, last)
	default:
		t.fail(path, "%q is neither a port number nor a port name; a name has at most 15 characters of a-z, 0-9 and -, with at least one letter", clip(name))
	}
	return name
}
