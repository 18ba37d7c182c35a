package cmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
)

func (a *app) fqdn() *cobra.Command {
	const columns = "TTL is the lifetime that the DNS server gave. EXPIRES may be later, " +
		"because an address stays for at least dns-min-ttl after its answer or its last use. If EXPIRES is next-lookup, " +
		"the address stays until its pod looks the name up again. Open connections continue after it expires.\n\n" +
		"SELECTORS are the names and patterns of toFQDNs that match any name of the address. SERVER is the DNS server that answered, " +
		"and ASKED-BY is the pod that asked."
	list := &cobra.Command{Use: "list", Short: "list the names and patterns of toFQDNs, with the number of their addresses", Args: exactArgs(0),
		RunE: func(c *cobra.Command, _ []string) error {
			names, err := a.agent().FQDNs(c.Context(), "")
			if err != nil {
				return err
			}
			return a.show(names.Selectors, func() error { return a.printNameSelectors(names.Selectors) })
		}}
	get := &cobra.Command{Use: "get NAME|PATTERN|ADDRESS", Short: "show the addresses of a name, or the names of an address", Args: exactArgs(1),
		Long: columns + "\n\nThe exit code is 1 if nothing is known.", RunE: a.showNames}
	cache := &cobra.Command{Use: "cache", Short: "list all addresses that the DNS proxy has learned", Args: exactArgs(0), Long: columns, RunE: a.showNames}
	clean := &cobra.Command{Use: "clean [NAME|PATTERN]", Short: "forget the DNS answers for one name, or for all", Args: atMostArgs(1), RunE: a.cleanNames,
		Long: "New connections to a forgotten name are denied until a pod looks it up again, unless its address also has another allowed name. " +
			"Open connections continue. Restart the clients that look a name up only once."}
	return group("fqdn", "show the DNS names of policies and their addresses", list, get, cache, clean)
}

func (a *app) printNameSelectors(selectors []gen.FQDNSelector) error {
	var lines [][]string
	for _, s := range selectors {
		var policies []string
		for _, p := range s.Policies {
			policies = append(policies, policyName(p))
		}
		lines = append(lines, []string{s.Selector, fmt.Sprint(s.Addresses), fmt.Sprint(len(s.Identities)), strings.Join(policies, ", ")})
	}
	return a.rows("SELECTOR ADDRESSES IDENTITIES POLICIES", lines)
}

func (a *app) showNames(c *cobra.Command, args []string) error {
	names, err := a.agent().FQDNs(c.Context(), strings.Join(args, ""))
	if err != nil {
		return err
	}
	var lines [][]string
	for _, n := range names.Addresses {
		expires := max(0, time.Until(n.Expires)).Round(time.Second).String()
		if n.Kept {
			expires = "next-lookup"
		}
		lines = append(lines, []string{n.Name, n.Address, fmt.Sprintf("%ds", n.TTL), time.Since(n.Seen).Round(time.Second).String(),
			expires, or(strings.Join(n.Selectors, ",")), or(n.Server), or(n.AskedBy)})
	}
	err = a.show(names.Addresses, func() error { return a.rows("NAME ADDRESS TTL AGE EXPIRES SELECTORS SERVER ASKED-BY", lines) })
	if err == nil && len(args) > 0 && len(lines) == 0 {
		return errNo
	}
	return err
}

func (a *app) cleanNames(c *cobra.Command, args []string) error {
	match := "*"
	if len(args) > 0 {
		match = args[0]
	}
	cleaned, err := a.agent().CleanFQDNs(c.Context(), match)
	if err != nil {
		return err
	}
	return a.show(cleaned, func() error {
		_, err := fmt.Fprintln(a.out, "forgotten addresses:", cleaned.Addresses)
		return err
	})
}
