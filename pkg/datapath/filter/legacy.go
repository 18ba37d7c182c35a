package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/xtables"
)

const legacyTable = "filter"

var loggingTargets = []string{"LOG", "NFLOG"}

// legacyChains reads the chain FORWARD of iptables-legacy. Without that table, the chain is empty and accepts.
func legacyChains(family xtables.Family, podLinks string) ([]seen, []Rule, error) {
	chains, err := family.Read(legacyTable)
	if err != nil {
		return nil, nil, err
	}

	forward := Chain{Tool: family.Tool, Family: family.Name, Name: "FORWARD"}
	if chains[forward.Name].Policy == xtables.Drop {
		forward.Drops = "policy"
	}

	callers := func(name string) (n int, _ error) {
		for _, c := range chains {
			for _, rule := range c.Rules {
				if rule.Chain == name {
					n++
				}
			}
		}
		return n, nil
	}
	return newReader(legacyRules(chains, podLinks), callers).read(forward)
}

func legacyRules(chains map[string]xtables.Chain, podLinks string) table {
	return func(name string) (entries []entry, _ error) {
		for _, r := range chains[name].Rules {
			entries = append(entries, legacyEntry(r, podLinks))
		}
		return entries, nil
	}
}

// legacyEntry knows the same conditions as match: just one prefix, one device, the links of pods or a kind of Clients.
func legacyEntry(r xtables.Rule, podLinks string) entry {
	e := entry{verdict: legacyVerdict(r), mayDrop: slices.Contains(decidingTargets, r.Target), logs: slices.Contains(loggingTargets, r.Target)}

	var conditions []accepts
	if r.Undecoded {
		conditions = append(conditions, accepts{})
	}
	if r.Source.IsValid() {
		conditions = append(conditions, accepts{from: []netip.Prefix{r.Source}})
	}
	if r.Destination.IsValid() {
		conditions = append(conditions, accepts{to: []netip.Prefix{r.Destination}})
	}
	for to, link := range map[bool]string{false: r.In, true: r.Out} {
		if link == podLinks+"+" {
			conditions = append(conditions, accepts{fromPods: !to, toPods: to})
		} else if link != "" {
			conditions = append(conditions, accepts{devices: []Rule{{Device: link, To: to}}})
		}
	}
	for _, m := range r.Matches {
		if m.Name == "comment" {
			e.comment = unix.ByteSliceToString(m.Data)
		} else {
			conditions = append(conditions, accepts{clients: clientsOfExtension(m.Name, m.Data)})
		}
	}

	e.needs = conditions
	switch len(conditions) {
	case 0:
		e.matches.everything = true
	case 1:
		e.matches = conditions[0]
	}
	return e
}

// legacyVerdict takes a reject for a drop.
func legacyVerdict(r xtables.Rule) expr.Verdict {
	switch {
	case r.Chain != "" && r.Goto:
		return expr.Verdict{Kind: expr.VerdictGoto, Chain: r.Chain}
	case r.Chain != "":
		return expr.Verdict{Kind: expr.VerdictJump, Chain: r.Chain}
	case r.Target == xtables.Accept:
		return expr.Verdict{Kind: expr.VerdictAccept}
	case r.Target == xtables.Return:
		return expr.Verdict{Kind: expr.VerdictReturn}
	case r.Target == xtables.Drop, r.Target == "REJECT":
		return expr.Verdict{Kind: expr.VerdictDrop}
	}
	return expr.Verdict{Kind: expr.VerdictContinue}
}
