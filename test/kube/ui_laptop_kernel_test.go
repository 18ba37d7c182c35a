//go:build kube

package kube

import "testing"

// withoutAgentOnNode2 replaces the agent's pod there by one that never starts. The kernel goes on enforcing.
const withoutAgentOnNode2 = `kubectl -n kube-system patch daemonset weir -p '{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null},
	"template": {"spec": {"initContainers": [{"name": "waits", "image": "` + agnhost + `", "command": ["/agnhost", "pause"]}]}}}}'
	kubectl -n kube-system delete pod -l app.kubernetes.io/name=weir --field-selector spec.nodeName=node2`

func TestUIFromALaptop(t *testing.T) {
	c := startSeveral(t, 2, "", extras{stays: true})
	c.eventually("kubectl get serviceaccount default && kubectl apply -f test/kube/testdata/ui/laptop.yaml")
	c.must(awaitPods + "client stranger api web")
	c.eventually("bin/weir policy list --live --node node2 | grep api")

	browse := func(flags, part string) {
		t.Log(c.must(`log="$REPORTS/ui-` + part + `.log"; bin/weir ui --live ` + flags + ` >"$log" 2>&1 & trap "kill $!" EXIT
			until page=$(grep -so 'http://[^ ]*' "$log"); do kill -0 $!; sleep 0.2; done
			SCREENSHOTS=$REPORTS node cli/ui/laptop.test.js "$(command -v chromium-headless-shell)" "$page" ` + part))
	}
	browse("", "outcomes")
	browse("", "ends")
	browse("-f test/kube/testdata/ui/unapplied", "unapplied")

	c.must(withoutAgentOnNode2)
	browse("", "unheard")
}
