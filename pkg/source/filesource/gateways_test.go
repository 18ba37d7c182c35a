package filesource

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/source"
)

const bankID = egress.Kind + "//bank"

func bankJSON(app, egressIP string) string {
	return fmt.Sprintf(`{"apiVersion":"cilium.io/v2","kind":%q,"metadata":{"name":"bank"},"spec":{"selectors":[{"podSelector":{"matchLabels":{"app":%q}}}],`+
		`"destinationCIDRs":["203.0.113.0/24"],"egressGateway":{"nodeSelector":{},"egressIP":%q}}}`, egress.Kind, app, egressIP)
}

// gatewayMirror has the text of the policy bank, and a NetworkPolicy.
type gatewayMirror struct {
	fakeMirror
	bank *string
}

func (m *gatewayMirror) Kinds() []source.Kind {
	objects := map[string]string{}
	if m.bank != nil {
		objects["bank"] = *m.bank
	}
	return append(m.fakeMirror.Kinds(), source.Kind{Name: egress.Kind, Stored: true, Objects: objects})
}

// gatewayNode is a node whose agent can be started several times.
type gatewayNode struct {
	t         *testing.T
	dir, data string
	mirror    *gatewayMirror // nil: the policy comes from a file
	source    *Source
	repo      *fakeRepository
}

func newGatewayNode(t *testing.T, fromServer bool) *gatewayNode {
	n := &gatewayNode{t: t, dir: t.TempDir(), data: t.TempDir()}
	if fromServer {
		n.mirror = &gatewayMirror{fakeMirror: fakeMirror{policies: policyJSON(`{"podSelector":{}}`)}}
	}
	n.start(true)
	return n
}

func (n *gatewayNode) start(enabled bool) {
	n.source, n.repo, _, _ = newSource(n.t)
	n.source.cfg.Dirs = []string{n.dir}
	n.source.cfg.DataDir = n.data
	n.source.pipeline.Options.EgressGateway = enabled
	if n.mirror != nil {
		n.source.pipeline.Mirror = n.mirror
	}
	require.NoError(n.t, n.source.Restore())
	later(n.t, n.source)
}

func (n *gatewayNode) write(text string) {
	if n.mirror != nil {
		n.mirror.bank = &text
	} else {
		put(n.t, n.dir, "bank.yaml", text)
	}
	later(n.t, n.source)
}

func (n *gatewayNode) inForce() string {
	policies := n.repo.policies[bankID]
	switch {
	case len(policies) == 0:
		return "nothing"
	case policies[0].Gateway.Refused():
		return fmt.Sprint("closed ", policies[0].Gateway.Destinations)
	}
	return policies[0].Gateway.Gateways[0].Address.String()
}

func (n *gatewayNode) warnings() string { return fmt.Sprint(n.source.cfg.Warnings.List()) }

func billingPod() labels.LabelArray {
	return labels.NewLabelArray(labels.New(labels.SourceK8s, labels.KeyPodNamespace, "y"), labels.New(labels.SourceK8s, "app", "billing"))
}

func forEachSource(t *testing.T, test func(*testing.T, *gatewayNode)) {
	t.Run("file", func(t *testing.T) { test(t, newGatewayNode(t, false)) })
	t.Run("API server", func(t *testing.T) { test(t, newGatewayNode(t, true)) })
}

func TestARefusedEgressPolicyClosesItsDestinationsUnlessItsFileHasAGoodVersion(t *testing.T) {
	forEachSource(t, func(t *testing.T, n *gatewayNode) {
		afterEdit := "198.51.100.80"
		if n.mirror != nil {
			afterEdit = "closed [203.0.113.0/24]"
		}
		for _, step := range []struct{ egressIP, want string }{
			{"wrong", "closed [203.0.113.0/24]"},
			{"198.51.100.80", "198.51.100.80"},
			{"wrong again", afterEdit},
			{"198.51.100.81", "198.51.100.81"},
		} {
			n.write(bankJSON("billing", step.egressIP))
			for range 2 {
				require.Equal(t, step.want, n.inForce(), step.egressIP)
				if step.egressIP == step.want {
					require.Equal(t, "[]", n.warnings())
				} else {
					require.Contains(t, n.warnings(), "spec.egressGateway.egressIP")
				}
				n.start(true)
			}
		}
	})
}

func TestAnEgressPolicyStaysAfterARestartWithoutItsSource(t *testing.T) {
	forEachSource(t, func(t *testing.T, n *gatewayNode) {
		n.write(bankJSON("billing", "198.51.100.80"))
		if n.mirror != nil {
			n.mirror.bank = new(source.Held)
		}
		require.NoError(t, os.RemoveAll(n.dir))
		n.start(true)
		require.Equal(t, "198.51.100.80", n.inForce())

		copies, _ := filepath.Glob(filepath.Join(n.data, "sources", "bank.*"))
		require.Len(t, copies, 1)
		require.NoError(t, os.Truncate(copies[0], 5))
		n.start(true)
		_, lost := n.source.pipeline.Lost(billingPod())
		assert.True(t, lost, "its pods must wait")
	})
}

func TestAnEgressPolicyWithWrongSelectorsStopsNewPods(t *testing.T) {
	n := newGatewayNode(t, true)
	n.write(bankJSON("bill*", "198.51.100.80"))

	assert.ErrorContains(t, n.source.pipeline.Blocker(billingPod()), egress.Kind+" bank may restrict the pod")
}

// Release 0.4.0 fails on an unknown kind among the files of the API server, and takes each
// member of policies whose text it cannot read for lost.
func TestTheIndexHidesEgressPoliciesFromFormerReleases(t *testing.T) {
	forEachSource(t, func(t *testing.T, n *gatewayNode) {
		n.write(bankJSON("billing", "198.51.100.80"))

		index := n.source.store.Index()
		ofServer, err := json.Marshal(index.Sources[source.Kubernetes])
		require.NoError(t, err)
		assert.NotContains(t, string(ofServer), egress.Kind)
		for _, file := range index.Sources[n.dir].Files {
			assert.Empty(t, file.Versions[0].Policies)
		}
	})
}

func TestTurningTheEgressGatewayOff(t *testing.T) {
	forEachSource(t, func(t *testing.T, n *gatewayNode) {
		n.write(bankJSON("billing", "198.51.100.80"))
		if n.mirror != nil {
			n.mirror.bank = nil // the kind is not watched
		}
		n.start(false)

		assert.Equal(t, "nothing", n.inForce())
		assert.True(t, n.source.pipeline.Complete())
		if n.mirror != nil {
			assert.Len(t, n.source.store.Index().Sources, 2, "the folder and the API server")
		} else {
			require.Len(t, n.source.cfg.Warnings.List(), 1)
			assert.Contains(t, n.warnings(), "the egress gateway is off")
		}

		_, problems := n.source.Check([]byte(bankJSON("billing", "198.51.100.80")), "a.yaml")
		require.Len(t, source.Errors(problems), 1)
		assert.Contains(t, problems[0].Text, "--enable-egress-gateway")
	})
}
