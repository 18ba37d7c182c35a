package cmd

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// proxySettings are the settings for HTTP and DNS rules.
type proxySettings struct {
	binary   string
	servers  []string
	dns      wire.DNSConfig
	logQuery bool
}

func (p *proxySettings) flags(fs *pflag.FlagSet) {
	fs.StringVar(&p.binary, "proxy", "", "path of weir-proxy, which is started for the first HTTP or DNS rule; external: somebody else runs it (default: beside weir-agent)")
	fs.StringSliceVar(&p.servers, "dns-servers", nil, "addresses of outside DNS servers whose answers count for toFQDNs even if the DNS rule allows any server (default: those of /etc/resolv.conf)")
	fs.StringSliceVar(&p.dns.Namespaces, "dns-namespaces", nil, "namespaces of trusted DNS servers, such as kube-system; if set, only their pods, nodes and dns-servers give addresses for toFQDNs")
	fs.DurationVar(&p.dns.MinTTL, "dns-min-ttl", 5*time.Minute, "least time for which toFQDNs allows new connections to an address, after its DNS answer or its last use")
	fs.BoolVar(&p.dns.KeepLatest, "dns-keep-latest", true, "let toFQDNs allow the addresses of a pod's latest answer for a name until that pod asks again")
	fs.BoolVar(&p.dns.NameError, "dns-name-error", false, "answer every forbidden DNS query with NXDOMAIN instead of REFUSED, not only those from a search list")
	fs.BoolVar(&p.logQuery, "l7-query", false, "keep the query strings of HTTP requests in flows; they may hold passwords and tokens")
}

func (p *proxySettings) validate() error {
	if p.binary != "" && p.binary != proxy.External && !filepath.IsAbs(p.binary) {
		return fmt.Errorf("proxy: %q is neither an absolute path nor %s", p.binary, proxy.External)
	}
	if p.dns.MinTTL < time.Second || p.dns.MinTTL > 7*24*time.Hour {
		return fmt.Errorf("dns-min-ttl: %s is outside 1s to 168h", p.dns.MinTTL)
	}
	for _, s := range p.servers {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return fmt.Errorf("dns-servers: %q is not an address, such as 192.0.2.53", s)
		}
		p.dns.Servers = append(p.dns.Servers, a.Unmap())
	}
	if len(p.servers) == 0 {
		text, _ := os.ReadFile("/etc/resolv.conf") // without it no outside server is trusted
		p.dns.Servers = nameservers(string(text))
	}
	return nil
}

// nameservers returns the servers of a resolv.conf(5).
func nameservers(text string) (servers []netip.Addr) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "nameserver" {
			if a, err := netip.ParseAddr(words[1]); err == nil {
				servers = append(servers, a.Unmap())
			}
		}
	}
	return servers
}

func (c *Config) proxyProcess() *proxy.Process {
	return &proxy.Process{Binary: c.proxy.binary, RunDir: c.RunDir, StateDir: c.StateDir, Root: bpf.Root{Path: c.BPFRoot}}
}
