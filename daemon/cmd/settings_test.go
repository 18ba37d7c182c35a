package cmd

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write docs/settings.md and the flags of the chart again")

// settingsBySubject has the sections of the page. Most users never need the last one.
var settingsBySubject = []struct{ subject, names string }{
	{"The node and its directories", `config cluster-name node-name run-dir state-dir data-dir socket-path socket-group bpf-root health-addr log-level log-format`},
	{"Sources", `source-dir kubeconfig in-cluster k8s-api-server`},
	{"Pods and their addresses", `ipam ipam-pool ipv4-pool ipv4-gateway ipv6-pool ipv6-gateway allow-pool-overlap mtu
		cni-conf-dir cni-exclusive cni-portmap default-pod-namespace`},
	{"Chained mode", `chained chained-mode chained-enforce-namespaces chained-audit-proxy chained-netns-dirs cni-merged-copy cni-bin-dir cni-host-root`},
	{"Policy", `policy-enforcement deny-response ingress-pods labels host-policy host-policy-grace denial-events`},
	{"HTTP, DNS and TLS rules", `proxy dns-servers dns-namespaces dns-min-ttl dns-keep-latest dns-name-error l7-query`},
	{"Routing", `routing tunnel-port tunnel-underlay auto-direct-node-routes strict-sources host-routing node-probe pod-cidrs router-pods`},
	{"Outside traffic", `masquerade masquerade-persistent non-masquerade-cidrs accept-forward outside-traffic enable-egress-gateway egress-gateway-port`},
	{"Services", `service-cidrs kube-proxy-replacement nodeport-addresses nodeport-ignore-source-ranges external-ips-on-nodes
		lb-forwarding lb-health-port announce-table speaker socket-lb cgroup-root`},
	{"Encryption", `encryption encryption-port encryption-grace public-key-dir`},
	{"The identity store", `identity-store keep-local-store etcd-endpoints etcd-certificates`},
	{"Flows and history", `flow-export hubble-socket-path hubble-listen-address hubble-tls-dir history-days history-copy history-otlp-url`},
	{"Metrics", `prometheus-serve-addr flow-metrics-addr flow-metrics-context metrics-compat`},
	{"Tuning", `conntrack-entries policy-entries ipcache-entries backend-entries share-prefixes-from event-buffer flow-buffer
		udp-idle-timeout lease-expiry cni-wait policy-check node-check
		regenerations-in-parallel endpoint-max-regenerations-in-parallel requests-in-parallel
		route-table tunnel-route-table encryption-route-table tcx clang`},
}

func settingsPage(t *testing.T) string {
	var b strings.Builder
	b.WriteString("<!-- Written by go generate ./daemon/cmd from the flags. Do not edit. -->\n\n# Settings of the agent\n\n" + settingsHelp + "\n\n" +
		"The agent reads its settings when it starts, and refuses unknown ones. [Without Kubernetes](kubernetes.md#without-kubernetes) has an example.\n" +
		"Some settings can be [changed while it runs](node.md#changing-settings).\n")

	flags := (&Config{}).flags()
	var listed []string
	for _, section := range settingsBySubject {
		fmt.Fprintf(&b, "\n## %s\n\n| setting | default | meaning |\n| --- | --- | --- |\n", section.subject)
		for name := range strings.FieldsSeq(section.names) {
			require.NotNil(t, flags.Lookup(name), "settingsBySubject has %s, which is no setting", name)
			require.NotContains(t, listed, name, "settingsBySubject has a setting twice")
			listed = append(listed, name)
			b.WriteString(settingRow(flags.Lookup(name)))
		}
	}

	flags.VisitAll(func(f *pflag.Flag) {
		require.True(t, slices.Contains(listed, f.Name), "add %s to settingsBySubject", f.Name)
	})
	return b.String()
}

func settingRow(f *pflag.Flag) string {
	value := machineDefaults[f.Name]
	if value == "" && f.DefValue != "" && f.DefValue != "[]" {
		value = "`" + f.DefValue + "`"
	}
	return fmt.Sprintf("| `%s` | %s | %s |\n", f.Name, value, strings.ReplaceAll(f.Usage, "|", `\|`))
}

func TestTheSettingsPageIsCurrent(t *testing.T) {
	const path = "../../docs/settings.md"
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(settingsPage(t)), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, settingsPage(t), string(have), "run go generate ./daemon/cmd")
}
