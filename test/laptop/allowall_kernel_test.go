package laptop

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/kube/secondengine"
)

const (
	switchOn  = "kubectl apply -f install/allow-all.yaml"
	switchOff = "kubectl delete -f install/allow-all.yaml"

	lintFindings = "weir policy lint --live | grep WL"
)

// The kind of these policies sorts after that of the switch, so they would lose a tie with it.
const besideSwitch = `---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: no-thief, namespace: vault},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingressDeny: [{fromEndpoints: [{matchLabels: {app: thief}}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: site, namespace: blog},
  spec: {endpointSelector: {matchLabels: {app: site}},
    ingress: [{fromEntities: [cluster], toPorts: [{ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: /public}]}}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: payer, namespace: blog},
  spec: {endpointSelector: {matchLabels: {app: payer}}, egress: [
    {toEntities: [cluster], toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchName: pay.example.test}]}}]},
    {toFQDNs: [{matchName: pay.example.test}]}]}}
`

// switched is a scene with db and site on n2, and their clients on n1.
type switched struct {
	*enforced
	api, backup, mailer, thief, payer, site *lab.AttachedPod
}

func TestTheEmergencySwitch(t *testing.T) {
	s := &switched{enforced: newEnforced(t, testutils.Kernel(t, apiserver.Needs()...))}
	s.linkInstall(t)
	s.run(t, 0, "cat >policies/more.yaml <<'END'\n"+besideSwitch+"END\nkubectl apply -f policies")

	s.api = s.deploy(t, 0, "shop", "api")
	s.mailer = s.deploy(t, 0, "shop", "mailer")
	s.backup = s.deploy(t, 0, "vault", "backup")
	s.thief = s.deploy(t, 0, "vault", "thief")
	s.payer = s.deploy(t, 0, "blog", "payer")
	s.site = s.deploy(t, 1, "blog", "site")
	serve(t, s.site.Netns, ":8080", func(c net.Conn) {
		_, _ = c.Read(make([]byte, 4096))
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
	})

	require.False(t, s.reaches(s.mailer, s.db.Addresses[0]))
	require.Equal(t, http.StatusForbidden, s.get(s.mailer, "/admin"))
	lint := s.run(t, 0, lintFindings)

	serve(t, s.db.Netns, ":5432", func(c net.Conn) { _, _ = io.Copy(c, c) })
	wanted := s.connect(t, s.backup)

	s.run(t, 0, switchOn)
	s.await(t, "weir status --live", `(?s)n1.*allow-all: warning.*n2.*allow-all: warning`)
	s.settle()
	unwanted := s.connect(t, s.api)

	t.Run("everything passes but what a deny rule stops", s.everythingPasses)
	t.Run("the status names the deny rules, and why names the switch", s.switchIsShown)
	t.Run("only the calls that need it are open denials", s.denialsStayOpen)
	t.Run("suggest, the check, unused and lint ignore it", func(t *testing.T) {
		s.commandsIgnoreSwitch(t)
		assert.Equal(t, lint, s.run(t, 0, lintFindings))
	})
	t.Run("a denial is repaired while it is on, and one delete undoes it", s.repairAndUndo)

	assert.NoError(t, echoes(wanted), "a connection that a rule allows outlives both changes")
	assert.Error(t, echoes(unwanted), "one that needed the switch ends with it")
}

// connect opens a lasting connection to db.
func (s *switched) connect(t *testing.T, from *lab.AttachedPod) net.Conn {
	c, err := from.Netns.Dial(t.Context(), "tcp", netip.AddrPortFrom(s.db.Addresses[0], 5432).String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })

	require.NoError(t, echoes(c))
	return c
}

// linkInstall gives the laptop the file that the commands of the guide need.
func (s *scene) linkInstall(t *testing.T) {
	s.run(t, 0, "ln -s "+box.Tree(t, "install")+" install")
	s.run(t, 0, "grep allow-all.yaml "+box.Tree(t, "docs/enforcement.md"), switchOn, switchOff)
}

// get returns the status of the site's answer, or 0.
func (s *switched) get(from *lab.AttachedPod, path string) int {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return from.Netns.Dial(ctx, network, address)
	}
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}

	answer, err := client.Get(fmt.Sprintf("http://%s%s", netip.AddrPortFrom(s.site.Addresses[0], 8080), path))
	if err != nil {
		return 0
	}
	_ = answer.Body.Close()
	return answer.StatusCode
}

func pings(from *lab.AttachedPod, to netip.Addr) error {
	return from.Netns.Do(func() error {
		c, err := net.Dial("ip4:icmp", to.String())
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()

		const echoRequest = "\x08\x00\xf7\xfd\x00\x01\x00\x01"
		_ = c.SetDeadline(time.Now().Add(20 * time.Second))
		if _, err := io.WriteString(c, echoRequest); err != nil {
			return err
		}
		_, err = c.Read(make([]byte, 128))
		return err
	})
}

func (s *switched) everythingPasses(t *testing.T) {
	db := s.db.Addresses[0]
	assert.True(t, s.reaches(s.backup, db), "by a rule")
	assert.True(t, s.reaches(s.mailer, db), "denied at ingress")
	assert.True(t, s.reaches(s.api, db), "denied at both ends")
	assert.True(t, s.reaches(s.api, payments), "outside")
	assert.True(t, s.reaches(s.api, beyondNode), "link-local")
	assert.NoError(t, pings(s.api, db), "ICMP")
	assert.NoError(t, pings(s.api, s.nodes[1].Uplink[0]), "another node")
	assert.NoError(t, s.Boxes[0].Try(s.Boxes[0].Node(), s.nodes[0].Uplink[0], db, tcp80), "from another node")
	assert.False(t, s.reaches(s.thief, db), "a deny rule")

	assert.Equal(t, http.StatusOK, s.get(s.mailer, "/public"))
	assert.Equal(t, http.StatusOK, s.get(s.mailer, "/admin"))
	assert.Equal(t, http.StatusOK, s.get(s.api, "/public"), "denied at egress, and allowed by the server's HTTP rule")

	assert.True(t, s.reaches(s.payer, s.lookUp(t, s.payer, "pay.example.test")))
	assert.True(t, s.reaches(s.payer, s.lookUp(t, s.payer, "beyond.example.test")))
	assert.True(t, s.reaches(s.mailer, s.backup.Addresses[0]), "no policy isolates these")
}

func (s *switched) switchIsShown(t *testing.T) {
	s.run(t, 1, "weir status --live", "deny rules still apply, in CiliumNetworkPolicy vault/no-thief", "kubectl delete .* weir-allow-all")
	s.run(t, 0, "weir why --live shop/mailer vault/db:80", "^.*: allow", "weir-allow-all")
	assert.NotContains(t, s.run(t, 0, "weir why --live vault/backup vault/db:80", "vault-door"), "weir-allow-all")
}

func (s *switched) denialsStayOpen(t *testing.T) {
	list := s.run(t, 1, listDenials,
		"shop/mailer -> vault/db 80/TCP, at ingress, .*passed only by the emergency switch",
		"shop/api -> vault/db 80/TCP, at egress and ingress",
		"shop/api -> blog/site 8080/TCP, at egress",
		"shop/mailer -> blog/site 8080/TCP GET .*/admin",
		"blog/payer -> .* DNS beyond.example.test",
	)
	assert.NotRegexp(t, `vault/backup|/public|pay\.example`, list)
	s.await(t, eventsOf(s.payer), "let through by the emergency switch")
}

func (s *switched) commandsIgnoreSwitch(t *testing.T) {
	s.run(t, 0, "weir policy suggest --live --output-dir fresh", `leaves out \d+ connections that only the emergency switch allowed`)
	rules := s.run(t, 0, "cat fresh/*/*.yaml", "app: backup", `pay\.example\.test`)
	assert.NotRegexp(t, `# shop/api|/admin|beyond|169\.254`, rules)

	s.run(t, 0, "weir check enforcement --live -f policies", "only the emergency switch allowed")
	s.run(t, 1, "sed s/app:.backup/app:\\ other/ policies/first.yaml >cut.yaml; weir check enforcement --live -f cut.yaml", "vault/backup")

	unused := s.run(t, 0, "weir flows history --live -o record.jsonl; weir policy unused --live --replay record.jsonl || true", `\d+ unused in 5 policies`)
	assert.NotRegexp(t, "weir-allow-all|vault-door|blog/site", unused)
}

func (s *switched) repairAndUndo(t *testing.T) {
	s.run(t, 0, "weir policy suggest --live --denied --for shop/mailer | kubectl apply -f -")
	s.await(t, listDenials+" | grep -c ^shop/mailer", "(?m)^0$")

	s.run(t, 0, switchOff)
	s.await(t, "weir status --live | grep -c allow-all", "(?m)^0$")
	s.settle()

	assert.True(t, s.reaches(s.mailer, s.db.Addresses[0]))
	assert.True(t, s.reaches(s.payer, payments), "by the name that it looked up under the switch")
	assert.False(t, s.reaches(s.payer, beyondNode))
	assert.False(t, s.reaches(s.api, s.db.Addresses[0]))
	assert.Equal(t, http.StatusForbidden, s.get(s.backup, "/admin"))
}

func TestTheEmergencySwitchInChainedMode(t *testing.T) {
	s := newBridged(t, testutils.Kernel(t, append(apiserver.Needs("nft"), testutils.File(debianPlugins+"/bridge"))...), 1)
	s.startEngine(t)
	s.linkInstall(t)
	s.Install(t)
	s.Deploy(t,
		secondengine.Workload{Name: "client", Node: 1},
		secondengine.Workload{Name: "weirs", Node: 2},
		secondengine.Workload{Name: "theirs", Node: 2},
	)
	s.server.Apply(strings.ReplaceAll(`---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: weirs, namespace: NS}, spec: {endpointSelector: {matchLabels: {app: weirs}}, ingress: [{}]}}`,
		"NS", secondengine.Namespace))
	s.server.Apply(strings.ReplaceAll(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: theirs, namespace: NS}, spec: {podSelector: {matchLabels: {app: theirs}}}}`,
		"NS", secondengine.Namespace))

	// In audit, the call does not need the switch.
	s.run(t, 0, switchOn)
	s.await(t, "weir status --live", `(?s)n1.*allow-all: warning.*n2.*allow-all: warning`)
	s.settle()
	require.True(t, s.Reaches(t, "client", "weirs"))
	assert.NotContains(t, s.run(t, 0, "weir flows history --live", `/client +\S+/weirs .*audit`), "denied")
	s.run(t, 0, switchOff)

	s.Enforce(t)
	s.Boxes[0].Eventually("the call is denied", func() bool { return !s.Reaches(t, "client", "weirs") })

	s.run(t, 0, switchOn)
	s.Boxes[0].Eventually("the call passes", func() bool { return s.Reaches(t, "client", "weirs") })
	assert.False(t, s.Reaches(t, "client", "theirs"))
	s.run(t, 1, "weir status --live", "no policy for pods has deny rules; "+engineName+" still enforces NetworkPolicies")
	s.run(t, 1, listDenials, "/weirs .*passed only by the emergency switch", "/theirs .*blocked by "+engineName)

	s.run(t, 0, switchOff)
	s.Boxes[0].Eventually("the call is denied again", func() bool { return !s.Reaches(t, "client", "weirs") })
}
