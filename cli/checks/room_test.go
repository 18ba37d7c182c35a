package checks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// roomFindings checks a node with one CPU and 1Gi, of which 840m and 672Mi may be in use.
func roomFindings(t *testing.T, pods string) (texts string) {
	const node = "{metadata: {name: n1}, status: {nodeInfo: {kernelVersion: 6.12.1}, allocatable: {pods: 5, cpu: 1, memory: 1Gi}}}"
	for _, f := range check(t, objects{"nodes": node, "pods": pods}).Findings {
		if f.Code == NoRoom {
			_, texts, _ = strings.Cut(f.Text, ": ")
		}
	}
	return texts
}

func TestTheRoomOfANodeIsCountedAsTheSchedulerDoes(t *testing.T) {
	pod := func(spec, status string) string {
		return fmt.Sprintf("{spec: {nodeName: n1, %s}, status: {%s}},", spec, status)
	}
	cpu := func(amount string) string { return "resources: {requests: {cpu: " + amount + "}}" }
	app := "containers: [{name: app, " + cpu("500m") + "}]"
	sidecar := "{restartPolicy: Always, " + cpu("300m") + "}"

	for _, c := range []struct{ name, pods, want string }{
		{"just enough of all", pod("containers: [{resources: {requests: {cpu: 800m, memory: 544Mi}}}]", "") + pod("", ""), ""},
		{"too little of all", pod("containers: [{resources: {requests: {cpu: 801m, memory: 545Mi}}}]", "") + pod("", "") + pod("", ""),
			"n1 (2 pod slots, 199m of CPU, 479Mi of memory)"},
		{"more in use than there is", strings.Repeat(pod(app, ""), 6), "n1 (0 pod slots, 0m of CPU)"},
		{"ended pods hold nothing", pod(app, "") + pod(app, "phase: Succeeded") + pod(app, "phase: Failed"), ""},
		{"pods without a node hold nothing", strings.Repeat("{spec: {"+app+"}},", 3), ""},
		{"an init container ends before the others", pod(app+", initContainers: [{"+cpu("800m")+"}]", ""), ""},
		{"sidecars stay", pod(app+", initContainers: ["+sidecar+", "+sidecar+"]", ""), "n1 (0m of CPU)"},
		{"an init container after a sidecar", pod(app+", initContainers: ["+sidecar+", {"+cpu("600m")+"}]", ""), "n1 (100m of CPU)"},
		{"an init container before a sidecar", pod(app+", initContainers: [{"+cpu("600m")+"}, "+sidecar+"]", ""), ""},
		{"the overhead of a runtime", pod(app+", overhead: {cpu: 400m}", ""), "n1 (100m of CPU)"},
		{"requests of the whole pod", pod(app+", "+cpu("900m"), ""), "n1 (100m of CPU)"},
		{"a container that is being shrunk", pod(app, "containerStatuses: [{name: app, "+cpu("900m")+"}]"), "n1 (100m of CPU)"},
	} {
		t.Run(c.name, func(t *testing.T) { require.Equal(t, c.want, roomFindings(t, c.pods)) })
	}
}

func TestRoomThatWasNotSeenIsNamed(t *testing.T) {
	require.Contains(t, strings.Join(check(t, nil).Unseen, "\n"), "report no capacity: gk-1")
	require.Contains(t, strings.Join(check(t, objects{"pods": forbidden}).Unseen, "\n"), "would evict pods from full nodes: forbidden")
}
