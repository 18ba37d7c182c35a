package install

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// may asks the API server whether a ServiceAccount may do "VERB RESOURCE[.GROUP][/SUBRESOURCE] [NAME]" in kube-system.
func may(t *testing.T, s *apiserver.Server, account, request string) bool {
	words := append(strings.Fields(request), "")
	resource, sub, _ := strings.Cut(words[1], "/")
	resource, group, _ := strings.Cut(resource, ".")
	code, answer := s.Do(http.MethodPost, "/apis/authorization.k8s.io/v1/subjectaccessreviews", fmt.Sprintf(
		"spec: {user: %q, resourceAttributes: {namespace: kube-system, verb: %q, group: %q, resource: %q, subresource: %q, name: %q}}",
		"system:serviceaccount:kube-system:"+account, words[0], group, resource, sub, words[2]))
	require.Equal(t, http.StatusCreated, code, answer)
	var review struct{ Status struct{ Allowed bool } }
	require.NoError(t, json.Unmarshal([]byte(answer), &review))
	return review.Status.Allowed
}

func TestG20_TheTokenOfAnAgentChangesOnlyOwnKindsAndReadsNoSecret(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	_, err := s.Kubectl(mustRender(t, otherValues), "apply", "--server-side", "--dry-run=server", "-f", "-") // the server refuses unknown fields
	require.NoError(t, err)
	s.Apply(mustRender(t, ""))
	for _, right := range [][2]string{{"weir", "watch pods"}, {"weir", "get weirnodes.weir.net"}, {"weir-operator", "create events"}, {"weir-operator", "get secrets weir-operator-webhook"}} {
		require.Eventually(t, func() bool { return may(t, s, right[0], right[1]) }, 2*time.Minute, 50*time.Millisecond, "%s", right)
	}

	for _, request := range []string{
		"get secrets other", "list secrets", "watch secrets", "create secrets", "list configmaps", "create serviceaccounts/token", "impersonate users",
		"create pods", "patch pods", "patch pods/status", "delete pods", "create pods/exec", "get pods/exec", "get pods/log",
		"delete nodes", "get nodes/proxy", "patch namespaces", "update services", "create endpointslices.discovery.k8s.io",
		"delete networkpolicies.networking.k8s.io", "update ciliumnetworkpolicies.cilium.io", "patch daemonsets.apps weir",
		"create clusterrolebindings.rbac.authorization.k8s.io", "update validatingwebhookconfigurations.admissionregistration.k8s.io other",
		"patch customresourcedefinitions.apiextensions.k8s.io other", "delete customresourcedefinitions.apiextensions.k8s.io ciliumnetworkpolicies.cilium.io",
	} {
		assert.False(t, may(t, s, "weir", request), "the agent may %s", request)
		assert.False(t, may(t, s, "weir-operator", request), "the operator may %s", request)
	}
	for _, request := range []string{"patch nodes", "patch nodes/status"} { // the operator removes the startup taints
		assert.False(t, may(t, s, "weir", request), "the agent may %s", request)
	}
	assert.False(t, may(t, s, "weir-operator", "update mutatingwebhookconfigurations.admissionregistration.k8s.io weir"), "only chained mode needs it")

	// The list above cannot be complete, so all rights that the agent has beyond those of any account are checked too.
	rights := func(account string) map[string]bool {
		out, err := s.Kubectl("", "auth", "can-i", "--list", "-n", "kube-system", "--as=system:serviceaccount:kube-system:"+account)
		require.NoError(t, err)
		lines := map[string]bool{}
		for line := range strings.Lines(out) {
			lines[strings.Join(strings.Fields(line), " ")] = true
		}
		return lines
	}
	common, own := rights("nobody"), 0
	var others []string
	for right := range rights("weir") {
		switch {
		case common[right]:
		case !strings.HasSuffix(right, "[list watch]"):
			others = append(others, right)
		default:
			own++
			assert.Regexp(t, `^(pods|namespaces|nodes|services|endpointslices|\w*networkpolicies|ciliumcidrgroups)[\w.]* \[\] \[\] \[list watch\]$`, right)
		}
	}
	assert.Equal(t, 12, own)
	const crd = "customresourcedefinitions.apiextensions.k8s.io [] "
	assert.ElementsMatch(t, []string{
		"weirnodes.weir.net [] [] [get list watch create update]", crd + "[weirnodes.weir.net] [get]",
		"weiridentities.weir.net [] [] [get list watch create]", crd + "[weiridentities.weir.net] [get]",
		"weirclaims.weir.net [] [] [get create]", crd + "[weirclaims.weir.net] [get]",
		"weirendpointslices.weir.net [] [] [list watch create update]", crd + "[weirendpointslices.weir.net] [get]",
		"servicecidrs.networking.k8s.io [] [] [list]", "events [] [] [create]", "weirhistories.weir.net [] [] [patch]",
		"ciliumegressgatewaypolicies.cilium.io [] [] [list]", "configmaps [] [weir-routing] [get patch]", "daemonsets.apps [] [weir] [get]",
	}, others)
}
