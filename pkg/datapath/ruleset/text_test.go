package ruleset

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// timeout bounds one call of nft.
const timeout = 20 * time.Second

// family has nft's words for an address family.
type family struct {
	match, addrType string
	bits            int
}

var families = []family{{"ip", "ipv4_addr", 32}, {"ip6", "ipv6_addr", 128}}

// Text returns the body of the table in nft's syntax; empty: no table is needed.
func (r Rules) Text() string {
	var b strings.Builder
	if len(r.Guarded) > 0 {
		r.sources(&b)
	}
	if r.Tunnel.Device != "" {
		r.Tunnel.port(&b)
	}
	if r.Masquerade {
		if r.Tunnel.Device != "" {
			r.Tunnel.untrack(&b)
		}
		r.masquerade(&b)
		r.betweenPods(&b)
	}
	return b.String()
}

func (r Rules) sources(b *strings.Builder) {
	prefixSets(b, "guarded", r.Guarded)

	var accepts strings.Builder
	if r.Tunnel.Device != "" {
		r.Tunnel.accept(&accepts)
	}
	for _, f := range families {
		for _, p := range r.Pools {
			if p.Addr().BitLen() == f.bits {
				fmt.Fprintf(&accepts, "%s saddr %s iifname \"%s*\" accept\n", f.match, p, r.PodLinks)
			}
		}
		fmt.Fprintf(&accepts, "%[1]s saddr != @guarded_%[1]s accept\n", f.match)

		byLength := map[int][]string{}
		for _, o := range r.Owners {
			if p := o.Prefix.Masked(); p.Addr().BitLen() == f.bits {
				byLength[p.Bits()] = append(byLength[p.Bits()], fmt.Sprintf("%s . %s . %d", p.Addr(), o.MAC, o.IfIndex))
			}
		}
		for _, length := range slices.Sorted(maps.Keys(byLength)) {
			name := fmt.Sprintf("owners_%s_%d", f.match, length)
			mask, _ := netip.AddrFromSlice(net.CIDRMask(length, f.bits))
			set(b, name, "type "+f.addrType+" . ether_addr . iface_index", byLength[length])
			fmt.Fprintf(&accepts, "%s saddr & %s . ether saddr . iif @%s accept\n", f.match, mask, name)
		}
	}

	fmt.Fprintf(b, "chain sources { type filter hook prerouting priority -450\n%siif lo accept\n", &accepts)
	for _, f := range families {
		fmt.Fprintf(b, "%[1]s saddr @guarded_%[1]s counter drop comment \"forged pod address\"\n", f.match)
	}
	b.WriteString("}\n")
}

func (t Tunnel) accept(b *strings.Builder) {
	for _, f := range families {
		if i := slices.IndexFunc(t.Local, func(a netip.Addr) bool { return a.BitLen() == f.bits }); i >= 0 {
			fmt.Fprintf(b, "%s daddr %s udp dport %d accept\n", f.match, t.Local[i], t.Port)
		}
	}
	fmt.Fprintf(b, "iifname %q accept\n", t.Device)
}

func (t Tunnel) port(b *strings.Builder) {
	var drops strings.Builder
	for _, f := range families {
		var elements []string
		for _, a := range t.Nodes {
			if a.BitLen() == f.bits {
				elements = append(elements, a.String())
			}
		}
		set(b, "nodes_"+f.match, "type "+f.addrType, elements)
		fmt.Fprintf(&drops, "udp dport %d %s saddr @nodes_%[2]s counter drop comment \"forged tunnel packet\"\n", t.Port, f.match)
	}

	fmt.Fprintf(b, "chain tunnel { type filter hook postrouting priority 200\nmeta mark & %#x == %#x accept\n%s}\n",
		t.Mask, t.Mark, &drops)
}

func (t Tunnel) untrack(b *strings.Builder) {
	b.WriteString("chain outer_in { type filter hook prerouting priority -300\n")
	for i, a := range t.Local {
		fmt.Fprintf(b, "udp dport %d %s daddr %s %[2]s saddr @nodes_%[2]s notrack\n", t.Port, families[i].match, a)
	}
	fmt.Fprintf(b, "}\nchain outer_out { type filter hook output priority -300\nmeta mark & %#x == %#x udp dport %d notrack\n}\n", t.Mask, t.Mark, t.Port)
}

func (r Rules) betweenPods(b *strings.Builder) {
	prefixSets(b, "pods", r.Pods)

	b.WriteString("chain between_pods { type nat hook postrouting priority -199\nct status dnat accept\nmeta mark & 0x6000 != 0 accept\n")
	for _, f := range families {
		fmt.Fprintf(b, "%[1]s saddr @pods_%[1]s %[1]s daddr @pods_%[1]s snat %[1]s to %[1]s saddr\n", f.match)
		if device := r.Tunnel.Device; device != "" {
			fmt.Fprintf(b, "oifname %[2]q %[1]s saddr @pods_%[1]s snat %[1]s to %[1]s saddr\n", f.match, device)
			fmt.Fprintf(b, "iifname %[2]q %[1]s daddr @pods_%[1]s snat %[1]s to %[1]s saddr\n", f.match, device)
		}
	}
	b.WriteString("}\n")
}

func (r Rules) masquerade(b *strings.Builder) {
	prefixSets(b, "pools", r.Pools)
	prefixSets(b, "inside", r.Inside)

	random, plain := "fully-random", ""
	if r.Persistent {
		random, plain = "fully-random,persistent", "persistent"
	}

	b.WriteString("chain outside { type nat hook postrouting priority 101\noif lo accept\nmeta mark & 0x6000 != 0 accept\n")
	for i, a := range r.Tunnel.Local {
		fmt.Fprintf(b, "iif 0 oifname %q %s saddr != %s %[2]s saddr != @pools_%[2]s masquerade\n", r.Tunnel.Device, families[i].match, a)
	}
	for _, f := range families {
		fmt.Fprintf(b, `%[1]s daddr @inside_%[1]s accept
%[1]s saddr @pools_%[1]s tcp sport 32768-65535 masquerade to :32768-60999 %[2]s
%[1]s saddr @pools_%[1]s udp dport 53 udp sport 32768-65535 masquerade to :32768-60999 %[2]s
%[1]s saddr @pools_%[1]s udp sport 32768-65535 masquerade to :32768-60999 %[3]s
%[1]s saddr @pools_%[1]s tcp sport 1024-32767 masquerade to :1024-32767 %[2]s
%[1]s saddr @pools_%[1]s udp dport 53 udp sport 1024-32767 masquerade to :1024-32767 %[2]s
%[1]s saddr @pools_%[1]s udp sport 1024-32767 masquerade to :1024-32767 %[3]s
%[1]s saddr @pools_%[1]s meta l4proto { tcp, udp } th sport 550-599 masquerade to :600-1023 %[3]s
%[1]s saddr @pools_%[1]s masquerade %[3]s
`, f.match, random, plain)
	}
	b.WriteString("}\n")
}

// prefixSets writes the sets NAME_ip and NAME_ip6.
func prefixSets(b *strings.Builder, name string, prefixes []netip.Prefix) {
	for _, f := range families {
		var elements []string
		for _, p := range prefixes {
			if p.Addr().BitLen() == f.bits {
				elements = append(elements, p.String())
			}
		}
		set(b, name+"_"+f.match, "type "+f.addrType+"; flags interval; auto-merge", elements)
	}
}

func set(b *strings.Builder, name, declaration string, elements []string) {
	fmt.Fprintf(b, "set %s { %s\n", name, declaration)
	if len(elements) > 0 {
		fmt.Fprintf(b, "elements = { %s }\n", strings.Join(elements, ",\n"))
	}
	b.WriteString("}\n")
}

// Write replaces the table by a result of Rules.Text. An empty text removes the table.
func Write(ctx context.Context, text string) error {
	script := fmt.Sprintf("add table %[1]s\ndelete table %[1]s\n", Table)
	if text != "" {
		script += fmt.Sprintf("table %s {\n%s}\n", Table, text)
	}
	_, err := runNft(ctx, script, "-f", "-")
	return err
}

// Read returns nft's listing of the table, without counters; empty: there is no table. The
// error wraps exec.ErrNotFound if nft is not installed.
func Read(ctx context.Context) (string, error) {
	tables, err := runNft(ctx, "", "list tables")
	if err != nil || !strings.Contains(tables, "table "+Table+"\n") {
		return "", err
	}
	return runNft(ctx, "", "--stateless", "list table "+Table)
}

func runNft(ctx context.Context, input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, "nft", args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err == nil {
		return string(out), nil
	}

	if line, _, _ := strings.Cut(complaint.String(), "\n"); line != "" {
		err = fmt.Errorf("%w: %s", err, line)
	}
	return "", fmt.Errorf("nft %s: %w", strings.Join(args, " "), err)
}
