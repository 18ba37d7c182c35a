package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func textsOf(changes []Change) (texts []string) {
	for _, c := range changes {
		texts = append(texts, c.String())
	}
	return texts
}

func TestALabelThatClosesAnotherPartIsNotSuggested(t *testing.T) {
	p := apiPolicy("a", true, ingress(types.Allow, 80, sel(in("app", "web"))), ingress(types.Allow, 81, sel(in("app", "scan"))))
	denied, allowed := ask(1002, 80, p), ask(1002, 81, p)
	require.Equal(t, "with label app=web on ops/scan", denied.Ingress.Changes[0].Text)

	require.Equal(t, "without label app on shop/api", JointChanges(types.Ingress, denied, allowed)[0].String())
}

func TestEachDeniedPartGetsItsOwnRule(t *testing.T) {
	p := apiPolicy("a", true, ingress(types.Allow, 80, sel(in("app", "web"))))

	changes := JointChanges(types.Ingress, ask(1000, 80, p), ask(1000, 81, p), ask(1000, 82, p), ask(1000, 81, p))

	require.Contains(t, textsOf(changes), "with port 81/TCP in P shop/a ingress[0] (f:10) and with port 82/TCP in P shop/a ingress[0] (f:10)")
}

func TestAChangeSaysThatAnotherPartStillDenies(t *testing.T) {
	noEgress := &types.Policy{Resource: types.Resource{Kind: "P", Name: "b"}, Subject: sel(in("app", "scan")), IsolatesEgress: true}
	whole := ask(1002, 80, noEgress, apiPolicy("a", true))
	atClient, atServer := whole.Question, whole.Question
	atClient.To.Policy = nil
	atServer.From.Policy = nil

	changes := JointChanges(types.Egress, Explain(whole.index, atClient), Explain(whole.index, atServer))

	require.Len(t, changes, 2)
	for _, text := range textsOf(changes) {
		require.Contains(t, text, "the other end would still deny")
	}
}

func TestALabelCountsAtBothEndsOfAConnectionToItself(t *testing.T) {
	p := apiPolicy("a", true, ingress(types.Allow, 80, sel(in("tier", "front"))))
	strict := apiPolicy("b", true, ingress(types.Deny, 80))
	strict.Subject = sel(in("tier", "front"))
	other := ask(1000, 80, p, strict)
	require.Equal(t, "with label tier=front on shop/web", other.Ingress.Changes[0].Text)

	itself := other.Question
	itself.From = itself.To

	require.Equal(t, "without label app on shop/api", Explain(other.index, itself).Ingress.Changes[0].Text)
}
