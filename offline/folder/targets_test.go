package folder

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

func targets(t *testing.T) (*Folder, *simulate.Cluster) {
	t.Helper()
	f, err := Read("testdata/targets", Options{ClusterName: "default"}, types.ModeDefault)
	require.NoError(t, err)
	c, err := f.Cluster()
	require.NoError(t, err)
	return f, c
}

// question reads "FROM TO [PORT [FAMILY]]".
func question(text string) target.Question {
	w := append(strings.Fields(text), "", "")
	return target.Question{From: w[0], To: w[1], Port: w[2], Family: w[3]}
}

// passes reports whether a PolicyTest that expects the verdict passes.
func passes(t *testing.T, f *Folder, q target.Question, verdict string) bool {
	t.Helper()
	expect := fmt.Sprintf("from: %s, to: %s, family: %q, verdict: %s", q.From, q.To, q.Family, verdict)
	if q.Port != "" {
		expect += ", port: " + q.Port
	}
	docs, err := k8s.Split([]byte("apiVersion: weir.net/v1\nkind: PolicyTest\nmetadata: {name: t}\nexpect: [{"+expect+"}]"), "t.yaml")
	require.NoError(t, err)
	test, err := testfile.Read(docs[0])
	require.NoError(t, err)
	asked, _, err := test.Run(f.Sketch)
	require.NoError(t, err)
	require.Len(t, asked, 1)
	return asked[0].Passed()
}

func TestManyEndsGetAnAnswerEachAndMixedNeverPasses(t *testing.T) {
	f, cluster := targets(t)
	api := func(port string) string {
		return strings.ReplaceAll("api-new P; api-old P; api-bare P", "P", port)
	}
	for _, c := range []struct{ name, question, allowed, denied string }{
		{"the targetPort counts", "web svc:shop/api:80", api("8080"), ""},
		{"a port by name, given apart", "stranger service:api web", "", api("8080")},
		{"a name brings its protocol", "web svc:api:dns", "", api("53/UDP")},
		{"no port means all", "web svc:api", api("8080"), api("53/UDP")},
		{"a named targetPort differs by pod", "web svc:named:80", "api-new 8080", "api-old 8000"},
		{"headless translates no number", "web svc:headless:80", "", api("80")},
		{"headless takes any number", "web svc:headless:8080", api("8080"), ""},
		{"headless by name is the SRV port", "web svc:headless:web", api("8080"), ""},
		{"each slice has its own port", "web svc:legacy:5432", "192.0.2.1 6432", "198.18.0.1 5432"},
		{"an alias of a known host", "web svc:pay:443", "pay.example.com 443", ""},
		{"an alias of an unknown host", "web svc:far:443", "192.0.2.0/24 443",
			"0.0.0.0/0 except 192.0.2.0/24, 203.0.113.0/24 443; 203.0.113.0/24 except 203.0.113.7/32, 203.0.113.128/26 443; 203.0.113.7/32 443; 203.0.113.128/26 443; ::/0 443"},
		{"an alias of a Service", "web svc:alias:80", api("8080"), ""},
		{"a backend in the node's network", "web svc:exporter", "", "exporter 9100"},
		{"a backend reaches itself", "api-new svc:named", "api-new 8080", "api-old 8000"},
		{"an Ingress uses the targetPort of a headless Service", "web ing:front", api("8080"), ""},
		{"an Ingress has all its routes", "web ing:shop/two", api("8080"), "api-old 8000"},
		{"every address of a host", "office web 80", "office (203.0.113.1) -> web 80", "office (203.0.113.130) -> web 80"},
		{"a CIDR with one denied address", "203.0.113.0/25 web 80", "203.0.113.0/25 except 203.0.113.7/32 -> web 80", "203.0.113.7/32 -> web 80"},
		{"a CIDR includes known pods", "10.0.0.0/8 api-new http", "web -> api-new 8080", "api-new 8080"},
		{"a CIDR leaves out the other end", "10.0.0.0/8 web 80", "", "web 80"},
		{"the world in one family", "world web 443 IPv6", "", "::/0 -> web 443"},
	} {
		t.Run(c.name, func(t *testing.T) {
			q := question(c.question)
			r, err := testfile.Ask(cluster, q)
			require.NoError(t, err)
			short := strings.NewReplacer("shop/", "", "/TCP", "")
			got := map[types.Verdict][]string{}
			for _, p := range r.Parts() {
				for _, text := range p.Connections {
					got[p.Explanation.Verdict] = append(got[p.Explanation.Verdict], strings.TrimPrefix(short.Replace(text), q.From+" -> "))
				}
			}
			require.Equal(t, c.allowed, strings.Join(got[types.Allow], "; "))
			require.Equal(t, c.denied, strings.Join(got[types.Deny], "; "))
			require.Equal(t, c.allowed != "" && c.denied != "", r.Verdict() == target.Mixed)
			require.Equal(t, c.denied == "", passes(t, f, q, "allow"))
			require.Equal(t, c.allowed == "", passes(t, f, q, "deny"))
		})
	}
}

func TestTheWorldHasBothFamiliesAndNoPods(t *testing.T) {
	_, cluster := targets(t)
	for text, want := range map[string]string{"world web 443": "mixed", "world web 443 IPv4": "allow", "world svc:api": "deny", "stranger world ICMP": "allow"} {
		r, err := testfile.Ask(cluster, question(text))
		require.NoError(t, err)
		require.Equal(t, want, r.Verdict(), text)
	}
}

func TestAQuestionWithoutAnAnswerPassesNoTest(t *testing.T) {
	f, cluster := targets(t)
	for text, want := range map[string]string{
		"web svc:empty:80":     "Service shop/empty has no backends: its selector selects no pod",
		"web svc:manual":       "it has no selector, and no EndpointSlice",
		"web svc:typo":         `has a TCP port named "htpp"`,
		"web svc:api:8080":     "has no port 8080/TCP; give one of 80/TCP (web), 53/UDP (dns)",
		"web svc:api ICMP":     "has no port ICMP",
		"web svc:api:80 80":    "has a port already",
		"web svc:apo:80":       `there is no Service "apo"; choose one of shop/alias, shop/api`,
		"web svc:pay":          "declares no ports",
		"web svc:loop:80":      "loop of aliases",
		"web svc:wrong:80":     "spec.ports[0].port: 70000 is not a port",
		"web ing:wrong":        "spec.backend",
		"web ing:dangling":     `Ingress shop/dangling: there is no Service "shop/gone"`,
		"web ing:front 443":    "leave out the port",
		"svc:api web 80":       "can only be a destination",
		"world svc:legacy":     "no policy judges",
		"web world http":       `has no TCP port named "http"`,
		"10.0.0.0/33 web 80":   "give a length from 0 to 32",
		"10.77.0.2/31 web 80":  "made up for pods",
		"fd02::/16 web 1 IPv4": "no addresses of the same family",
	} {
		q := question(text)
		_, err := testfile.Ask(cluster, q)
		require.ErrorContains(t, err, want, text)
		require.False(t, passes(t, f, q, "allow") || passes(t, f, q, "deny"), text)
	}
}

// All 1,023 CIDRs in a /23 are compared with the answers for their single addresses.
func TestACIDRHasTheVerdictsOfItsAddresses(t *testing.T) {
	_, cluster := targets(t)
	verdict := func(from string) string {
		r, err := testfile.Ask(cluster, target.Question{From: from, To: "web", Port: "80"})
		require.NoError(t, err)
		return r.Verdict()
	}
	want := map[netip.Prefix]string{}
	all := netip.MustParsePrefix("203.0.112.0/23")
	for a := all.Addr(); all.Contains(a); a = a.Next() {
		v := verdict(a.String())
		for bits := all.Bits(); bits <= 32; bits++ {
			if p := netip.PrefixFrom(a, bits).Masked(); want[p] == "" {
				want[p] = v
			} else if want[p] != v {
				want[p] = target.Mixed
			}
		}
	}
	require.Equal(t, target.Mixed, want[all])
	for p, v := range want {
		require.Equal(t, v, verdict(p.String()), p)
	}
}
