package flow

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// dropped returns a flow with every field set. Only its source has names.
func dropped() *Flow {
	node := labels.NewLabelArray(labels.New(labels.SourceK8s, "zone", "a"))
	return &Flow{
		Seq: 26, Origin: &Origin{Cluster: "eu", Node: "node-1", Run: 0x0123456789abcdef, Labels: func() labels.LabelArray { return node }},
		Type: Drop, Reason: drop.Policy, Endpoint: 7, Protocol: types.ProtoTCP, TCPFlags: 0x12, Rule: 17,
		Ref: &policytypes.RuleRef{Kind: policytypes.KindDefaultDeny, Isolated: []policytypes.Resource{{Kind: "NetworkPolicy", Namespace: "shop", Name: "db"}}},
		Source: Peer{Addr: netip.MustParseAddr("10.0.0.1"), Port: 4000, End: &End{
			Device:   Device{Index: 9, Name: "weir1"},
			Identity: 1001, Pod: "shop/web-1", Workload: "Deployment/web", Service: "shop/front", Names: []string{"a.example.com"},
			Labels: labels.PodLabels(labels.Pod{Namespace: "shop", Cluster: "eu", Labels: map[string]string{"app": "web"}}),
		}},
		Destination: Peer{End: &End{Identity: 2}},
		L7:          &L7{HTTP: &HTTP{Method: "GET", Host: "db", Path: "/private/x?q", Status: 403}, DNS: &DNS{Query: "a.example.com"}, TLS: &TLS{ServerName: "b.example.com"}},
	}
}

// cases has, by field, values that match dropped, values that do not, and wrong ones.
var cases = map[string][3]string{
	"type":              {"drop|DROP", "audit|end", "noise"},
	"verdict":           {"deny|DROPPED", "allow|AUDIT|FORWARDED|ERROR", "maybe"},
	"traffic_direction": {"INGRESS", "egress", "up"},
	"ip_version":        {"IPv4", "IPv6|IP_NOT_USED", "5"},
	"reply":             {"false", "true", "no"},
	"encrypted":         {"false", "true", "no"},
	"interface":         {"weir1|9|9/weir1|0/weir1|9/", "eth0|8|8/weir1|9/eth0", "x/weir1"},
	"node_labels":       {"zone=a|!app", "zone=b|app", "zone in a"},
	"event_type":        {"1|1:133|0", "5|1:181", "x|1:"},
	"drop_reason_desc":  {"133|POLICY_DENIED|policy-default-deny", "POLICY_DENY|0", "256|bad"},
	"protocol":          {"tcp|6|http|dns|tls", "udp|icmp|icmpv4|any", "quic"},
	"tcp_flags":         {"SYN|syn,ack", "SYN,FIN|NS", "XMAS"},
	"node_name":         {"node-1|eu/|*/node-*", "node|us/node-1", "\xff"},
	"uuid":              {"01234567-89ab-8cde-800f-00000000001a", "11234567-89ab-8cde-800f-00000000001a|x", ""},
	"endpoint":          {"7", "8", "65536"},
	"rule":              {"17", "18", "-1"},
	"policy":            {"db|shop/db|NetworkPolicy/db|networkpolicy/shop/db|shop/*", "d|bank/db|CiliumNetworkPolicy/shop/db", "a/b/c/d|shop/"},
	"kind":              {"NetworkPolicy", "CiliumNetworkPolicy", "a/b"},
	"http_status_code":  {"403|4+|40+", "404|5+|41+", "4|403+|+|0403"},
	"http_method":       {"get", "POST", ""},
	"http_path":         {"^/private|x$", "^/x", "("},
	"http_url":          {"^http://db/pri", "^/private", "("},
	"dns_query":         {`example\.com\.$`, "^example", "("},
	"server_name":       {`^b\.example`, "^a", "("},
	"ip":                {"10.0.0.1|0.0.0.0/0", "10.0.0.2|::/0", "10.0.0"},
	"port":              {"4000", "81", "http"},
	"identity":          {"1001", "0", "x"},
	"label":             {"app|k8s:app==web|app in (a, web),!x|app, x!=y,x notin (z)", "app=db|reserved:app|app,app notin (web)|app,!app", "app in web|!app=web|,"},
	"fqdn":              {"A.example.com.|*.com", "example.com|a.example.c.m", ""},
	"workload":          {"web|Deployment/|Deployment/web|/web", "we|Job/web", ""},
	"pod":               {"shop/|shop/web|/web", "web|sho/|shop/web-12", ""},
	"service":           {"shop/fr", "shop/web", ""},
	"namespace":         {"shop", "sho", ""},
	"cluster_name":      {"eu", "us", ""},
}

func compiled(t testing.TB, allow []Filter, deny ...Filter) test {
	match, err := CompileFilters(allow, deny)
	require.NoError(t, err)
	return match
}

func TestEveryField(t *testing.T) {
	turned := dropped()
	turned.Source, turned.Destination = turned.Destination, turned.Source
	for _, name := range FilterFields() {
		plain := strings.TrimPrefix(strings.TrimPrefix(name, "source_"), "destination_")
		require.Contains(t, cases, plain)
		for kind, values := range cases[plain] {
			for v := range strings.FieldsFuncSeq(values, func(r rune) bool { return r == '|' }) {
				match, err := CompileFilters([]Filter{{name: {v}}}, nil)
				if kind == 2 {
					require.ErrorContains(t, err, name, v)
					continue
				}
				require.NoError(t, err)
				require.Equal(t, kind == 0 && name != "destination_"+plain, match(dropped()), "%s=%s", name, v)
				if fields()["source_"+plain] != nil {
					require.Equal(t, kind == 0 && name != "source_"+plain, match(turned), "%s=%s", name, v)
				}
				require.Equal(t, name != "type", match(&Flow{Type: Lost}), name)
				require.False(t, match(&Flow{Type: Change}), name)
			}
		}
	}
}

func TestTheDocsListEveryField(t *testing.T) {
	page, err := os.ReadFile("../../docs/flows.md")
	require.NoError(t, err)
	for name := range cases {
		require.True(t, strings.Contains(string(page), "`"+name+"`"), name)
	}
}

func TestFiltersCombine(t *testing.T) {
	yes, no, lost := Filter{"port": {"1", "4000"}, "pod": nil}, Filter{"port": {"4000"}, "verdict": {"allow"}}, &Flow{Type: Lost}
	require.True(t, compiled(t, nil)(dropped()))
	require.False(t, compiled(t, []Filter{no})(dropped()))
	require.True(t, compiled(t, []Filter{no, yes}, no)(dropped()))
	require.False(t, compiled(t, []Filter{yes}, no, yes)(dropped()))
	require.True(t, compiled(t, nil, yes)(lost), "an exclusion hides no loss")
	require.False(t, compiled(t, nil, Filter{"type": {"lost"}})(lost))
	_, err := CompileFilters(nil, []Filter{{"cel_expression": nil}})
	require.ErrorContains(t, err, `"cel_expression" is not supported`)
	_, err = CompileFilters([]Filter{{"uuid": make([]string, maxValues+1)}}, nil)
	require.ErrorContains(t, err, "more than")
}

// Without the limits, a request of one megabyte compiles to several gigabytes.
func TestHugeFiltersAreRefused(t *testing.T) {
	for want, list := range map[string][]Filter{
		"is too large": {{"http_path": {strings.Repeat("x{1000}", 100)}}},
		"too large":    {{"dns_query": {strings.Repeat(`\pL`, 300)}}},
		"1024 bytes":   {{"fqdn": {strings.Repeat("*", maxLength+1)}}},
		"1000 filters": make([]Filter, maxValues+1),
	} {
		_, err := CompileFilters(list, nil)
		require.ErrorContains(t, err, want)
	}
	compiled(t, []Filter{{"http_path": {`^/users/[0-9a-f-]{36}/\w{1,63}$`}}})
}

func TestMatchAllocatesNothing(t *testing.T) {
	match, f := compiled(t, []Filter{{"type": {"drop"}, "label": {"app"}, "pod": {"shop/"}, "policy": {"db"}, "verdict": {"allow"}}}), dropped()
	require.Zero(t, testing.AllocsPerRun(100, func() { match(f) }))
}

func FuzzFilter(f *testing.F) {
	for name, values := range cases {
		for v := range strings.SplitSeq(strings.Join(values[:], "|")+"|", "|") {
			f.Add(name, v)
		}
	}
	bare := Peer{End: &End{}}
	flows := []*Flow{dropped(), {}, {Type: Change}, {Source: bare, Destination: bare, L7: &L7{}, Closed: &Closed{}}}
	f.Fuzz(func(t *testing.T, name, value string) {
		allow, err := CompileFilters([]Filter{{name: {value}}}, nil)
		if err != nil {
			return
		}
		deny := compiled(t, nil, Filter{name: {value}})
		for _, fl := range flows {
			require.NotEqual(t, allow(fl), deny(fl))
		}
	})
}
