package install

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	agent "github.com/weirnet/weir/daemon/cmd"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

type settings map[string]any

func (s settings) with(name string, value any) settings {
	all := maps.Clone(s)
	all[name] = value
	return all
}

// samples has values for each type of flag, as YAML. They lie on both sides of every limit that the agent has.
var samples = map[string]string{
	"bool":     `[true, false, "True", 0, maybe, null]`,
	"duration": `[0, 5, -1s, 99ms, 0.1s, 999ms, 1s, 59s, 1m, 10m, 10m1s, 24h, 24h1s, 168h, 169h, 1d, null]`,
	"int":      `[-1, 0, 1, 64, 65, 252, 253, 256, 575, 576, 1023, 1024, 65535, 65536, 1048576, 1048577, 4294967296, "0x10", many, null]`,
	"uint16":   `[-1, 0, 1, 65534, 65535, 65536]`,
	"uint32":   `[-1, 0, 15, 16, 2048, 4096, 5000, 1048576, 1048577, 16777216, 16777217, 4294967295, 4294967296, 1Mi]`,
	"string":   `["", false, Nonsense, /path, 9000, "[::]:9000", {a: b}]`,
	"stringSlice": `[[], null, [""], [1], Nonsense, [a, b], [10.0.0.0/8, "fd00::/8"], [10.0.0.1], "10.0.0.0/8,10.0.0.0/33",
		["https://192.0.2.1:2379"]]`,
}

// ownSamples has further values for the settings that have a syntax of their own.
const ownSamples = `
pod-cidrs: [10.0.0.1/8, 10.0.0/8, 10.0.0.256/32, 010.0.0.0/8, 10.0.0.0/08, 0.0.0.0/0, "::/0", "::1/128", "::1/129", ":::/8", "1::2::3/64",
  "1:2:3:4:5:6:7:8/64", "1:2:3:4:5:6:7/64", "1:2:3:4:5:6:7::/64", "1:2:3:4::5:6:7:8/64", "12345::/16", "g::/16", "fe80::%eth0/64",
  "::ffff:10.0.0.0/104", "64:ff9b::10.0.0.0/104", "1:2:3:4:5:6:1.2.3.4/128", "/8"]
dns-servers: ["2001:db8::53", "fe80::1%eth0", "192.0.2.1%eth0", "::ffff:192.0.2.1", "192.0.2.1:53"]
prometheus-serve-addr: [0, 65536, ":9962", "192.0.2.1:9962", "192.0.2.1:0", "[192.0.2.1]:1", "::1:9962", "localhost:9962"]
ipv4-pool: [10.1.0.0/16, 10.1.0.1/16, "fd00::/112"]
ipv6-pool: ["fd00::/112", "fd00::1/112", 10.1.0.0/16]
ipv4-gateway: [10.244.0.9, 10.245.0.9]
log-level: ["info, policy=debug", "policy=loud", "polcy=debug", "info,"]
labels: [app, "!app", "k8s:!app", "!k8s:!app", "!!app", ":app", "reserved:host", "k8s:", "a(b", "a.*/b"]
history-otlp-url: ["http://192.0.2.1:4318/v1/logs", "http://192.0.2.1:4318/", "ftp://a/b", "http://u:p@a/b", "http://a/b?c"]
etcd-endpoints: ["https://a", "http://192.0.2.1:2379", "http://127.0.0.1:2379", "http://[::1]:2379", "unix:///run/etcd"]
ingress-pods: [gw/app=a, gw/app.io/name=a+tier=b, gw/app, Gw/app=a, gw/app=a-]
router-pods: [a/b=10.8.0.0/24, a/Deployment/b=fd00:8::/64, a/job/b=10.8.0.0/24, b=10.8.0.0/24, a/b=10.8.0.1/24, a/b=10.8.0.0,
  a/b=0.0.0.0/0, a/b=127.1.0.0/16, "a/b=fe80::/64", "a/b=::/0", [a/b=10.8.0.0/24, a/c=10.9.0.0/24],
  [a/b=10.8.0.0/24, a/c=10.8.0.0/24], [a/b=10.8.5.0/24, a/c=10.9.0.0/24, a/d=10.8.0.0/16]]
`

// related has the values that matter for other settings.
const related = `
chained: [true]
chained-mode: [enforce]
chained-enforce-namespaces: [[a]]
chained-audit-proxy: [true]
cni-bin-dir: [/bin]
cni-conf-dir: [/conf]
in-cluster: [true, false]
kubeconfig: [/kubeconfig]
k8s-api-server: ["https://192.0.2.1"]
ipam: [pool, kubernetes]
ipv4-pool: ["", 10.1.0.0/24]
ipv6-pool: ["fd00::/112"]
ipv6-gateway: ["fd00::1"]
mtu: [1279, 1280]
routing: [auto, native, vxlan, "off"]
encryption: [wireguard, "off"]
pod-cidrs: [[], [10.1.0.0/16], [10.0.0.0/8, "fd00::/8"]]
public-key-dir: [/keys]
enable-egress-gateway: [true, false]
tunnel-port: [8473, 51870, 51871]
egress-gateway-port: [8472, 51870, 51871]
route-table: [87, 88, 100]
announce-table: [87, 88, 100]
tunnel-route-table: [88]
identity-store: [local, crd, etcd]
etcd-endpoints: [[], ["http://127.0.0.1:2379"]]
etcd-certificates: ["", /etcd]
kube-proxy-replacement: [full]
lb-forwarding: [direct]
metrics-compat: [cilium]
flow-metrics-addr: ["9965"]
hubble-listen-address: ["[::]:4244"]
hubble-tls-dir: [/tls]
history-days: [0]
history-otlp-url: ["http://a/b"]
`

// After the first, each base turns on features under which further rules apply.
const bases = `
- {in-cluster: true, ipam: kubernetes}
- {in-cluster: true, routing: vxlan, encryption: wireguard, pod-cidrs: [10.0.0.0/8, "fd00::/8"], enable-egress-gateway: true,
   identity-store: etcd, etcd-endpoints: ["https://a:1"], etcd-certificates: /etcd, prometheus-serve-addr: "9962", hubble-tls-dir: /tls}
- {in-cluster: true, chained: true}
- {}
`

func parse[T any](t *testing.T, text string) (value T) {
	require.NoError(t, yaml.Unmarshal([]byte(strings.ReplaceAll(text, "\t", " ")), &value))
	return value
}

// askAgent returns a function that tells why the agent refuses some settings. It remembers its answers.
func askAgent(t *testing.T) func(settings) error {
	file := filepath.Join(t.TempDir(), "weir.yaml")
	answers := map[string]error{}

	return func(s settings) error {
		text, err := json.Marshal(s)
		require.NoError(t, err)
		if _, isKnown := answers[string(text)]; !isKnown {
			require.NoError(t, os.WriteFile(file, text, 0o600))
			_, answers[string(text)] = agent.Load([]string{"--config=" + file}, nil)
			require.NoError(t, os.Remove(file)) // overwriting it would wait for the disk
		}
		return answers[string(text)]
	}
}

// singleChanges tries each setting with the samples of its type, and with the words of its help, which name its choices.
// The further bases get only the values for which they change the agent's answer.
func singleChanges(t *testing.T, accepts func(settings) bool) (cases []settings) {
	flags, err := os.ReadFile("chart/settings-flags.json")
	require.NoError(t, err)
	page, err := os.ReadFile("../docs/settings.md")
	require.NoError(t, err)
	types := parse[struct{ Types map[string]string }](t, string(flags)).Types
	words := regexp.MustCompile(`[a-z][-a-z0-9_]*`)
	own, all := parse[map[string][]any](t, ownSamples), parse[[]settings](t, bases)

	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|(.*)").FindAllStringSubmatch(string(page), -1) {
		name := row[1]
		if name == "config" {
			continue
		}

		values := append(parse[[]any](t, samples[types[name]]), own[name]...)
		if features := all[1]; strings.HasPrefix(types[name], "string") && !accepts(features.with(name, "Nonsense")) {
			for _, word := range words.FindAllString(row[2], -1) {
				if accepts(features.with(name, word)) || accepts(all[0].with(name, word)) {
					values = append(values, word)
				}
			}
		}

		for _, value := range values {
			first := all[0].with(name, value)
			cases = append(cases, first)
			for _, base := range all[1:] {
				if other := base.with(name, value); accepts(other) != accepts(first) {
					cases = append(cases, other)
				}
			}
		}
	}
	return cases
}

// combinations walks from each base through related settings. It goes on only from those that the agent
// accepts, so that a refusal has one cause.
func combinations(t *testing.T, accepts func(settings) bool) (cases []settings) {
	r := rand.New(rand.NewPCG(1, 1))
	values := parse[map[string][]any](t, related)
	names := slices.Sorted(maps.Keys(values))

	for range 6 {
		for _, current := range parse[[]settings](t, bases) {
			for range 30 {
				name := names[r.IntN(len(names))]
				next := current.with(name, values[name][r.IntN(len(values[name]))])
				cases = append(cases, next)
				if accepts(next) {
					current = next
				}
			}
		}
	}
	return cases
}

// chartProblems judges all cases in one run of Helm, by a chart that has only the checks.
func chartProblems(t *testing.T, cases []settings) []string {
	helm := apiserver.Program("helm")
	testutils.Needs(t, testutils.Tool(helm))
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "templates"), 0o700))
	write := func(name string, text []byte, err error) {
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}

	for _, name := range []string{"Chart.yaml", "settings-flags.json", "settings-rules.yaml", "templates/_check.tpl", "templates/_parse.tpl"} {
		text, err := os.ReadFile(filepath.Join("chart", name))
		write(name, text, err)
	}
	text, err := json.Marshal(cases)
	write("cases.json", text, err)
	write("templates/problems.yaml", []byte(`{{ $known := include "weir.knownSettings" . | fromJson }}
problems:
{{- range .Files.Get "cases.json" | fromJsonArray }}
- {{ include "weir.problems" (dict "known" $known "given" .) | toJson }}
{{- end }}`), nil)

	out, err := exec.CommandContext(t.Context(), helm, "template", dir, "--kube-version=1.34.0").CombinedOutput()
	require.NoError(t, err, "%s", out)
	problems := parse[struct{ Problems []string }](t, string(out)).Problems
	require.Len(t, problems, len(cases))
	return problems
}

func TestTheChartRefusesWhatTheAgentRefuses(t *testing.T) {
	refusal := askAgent(t)
	accepts := func(s settings) bool { return refusal(s) == nil }
	for _, base := range parse[[]settings](t, bases) {
		require.NoError(t, refusal(base))
	}

	cases := append(singleChanges(t, accepts), combinations(t, accepts)...)
	for i, problems := range chartProblems(t, cases) {
		if err := refusal(cases[i]); (err == nil) != (problems == "") {
			t.Errorf("adapt chart/settings-rules.yaml or chart/templates/_check.tpl to %v\nagent: %v\nchart: %s", cases[i], err, problems)
		}
	}
}

func TestARenderingFailsForSettingsThatWouldStopTheAgent(t *testing.T) {
	for values, want := range map[string]string{
		"{chained: {enabled: true}, agent: {settings: {mtu: 1400}}}":  "mtu does not work in chained mode",
		"{chained: {enabled: true}, hostPolicy: audit}":               "host-policy does not work in chained mode",
		"agent: {settings: {udp-idle-timeout: 30s}}":                  `udp-idle-timeout: "30s" cannot be used; give at least 1m`,
		"agent: {settings: {lb-forwarding: direct}}":                  "needs kube-proxy-replacement=full",
		"agent: {settings: {router-pods: [vpn/gateway=127.0.0.0/9]}}": "overlaps with the reserved block 127.0.0.0/8",
		"serviceCIDRs: [10.96.0.0/33]":                                "service-cidrs:",
		"agent: {extraEnv: [{name: WEIR_LOG_FORMAT, value: xml}]}":    "give text or json",
		"agent: {extraEnv: [{name: WEIR_MUT, valueFrom: {}}]}":        "mut: no such setting",
	} {
		out, err := render(t, values)
		assert.Error(t, err, values)
		assert.Contains(t, out, want, values)
	}

	agentConfig(t, "{chained: {enabled: true}, agent: {settings: {accept-forward: false, router-pods: [vpn/deployment/gateway=203.0.113.0/24]}}}")
	mustRender(t, "agent: {extraEnv: [{name: WEIR_MTU, valueFrom: {configMapKeyRef: {name: a, key: b}}}]}")
}
