package checks

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	kubeversion "k8s.io/apimachinery/pkg/util/version"
)

// The verdicts.
const (
	Fits    = "fits"    // nothing that the API shows prevents an audit
	Blocked = "blocked" // a finding is an error
	Unknown = "unknown" // none is, but some objects could not be read
)

// Report is the result of Survey. Its texts come from the cluster, and may have any characters.
type Report struct {
	Verdict    string         `json:"verdict"`
	Kubernetes string         `json:"kubernetes"`
	Platform   string         `json:"platform"` // empty: none was recognised
	Kernels    map[string]int `json:"kernels"`  // with the number of nodes that would get an agent
	Runtimes   map[string]int `json:"runtimes"`
	Plugins    []string       `json:"plugins"`
	Engines    []string       `json:"policyEngines"` // that enforce NetworkPolicies already
	Findings   []Finding      `json:"findings"`
	Unread     []string       `json:"unread"`            // objects, each with the reason
	Unseen     []string       `json:"unseen"`            // facts that the API does not show
	Command    string         `json:"command,omitempty"` // for a POSIX shell; only with Fits
}

// Finding is something that will not work.
type Finding struct {
	Code     string `json:"code"`
	Severity string `json:"severity"` // error: it prevents the installation; or warning
	Text     string `json:"text"`
	Next     string `json:"next"`

	Nodes []string `json:"nodes,omitempty"` // of no-room: all, where Text names only some
}

// Survey reads a cluster and judges it. It fails only if the server does not tell its version, or ctx ends.
func Survey(ctx context.Context, api Reader) (Report, error) {
	var server struct{ GitVersion string }
	if err := api.Get(ctx, "/version", &server); err != nil {
		return Report{}, fmt.Errorf("read the version of the cluster: %w", err)
	}

	c := &cluster{api: api, Report: Report{
		Verdict:    Fits,
		Kubernetes: server.GitVersion,
		Kernels:    map[string]int{},
		Runtimes:   map[string]int{},
		Plugins:    []string{},
		Engines:    []string{},
		Findings:   []Finding{},
		Unread:     []string{},
		Unseen: []string{
			"the nodes' kernel options, sysctls and CNI files",
			"admission rules other than the namespace's Pod Security label",
			"whether the nodes can get Weir's image",
		},
	}}

	c.readWorkloads(ctx)
	c.Platform = c.findPlatform()
	c.checkServer(ctx)
	c.checkNodes()
	c.checkNeighbours(ctx)
	c.checkRoom(ctx)
	c.checkKubeProxy(ctx)
	c.checkMesh(ctx)
	command := c.helmCommand(ctx)

	switch {
	case c.Verdict == Blocked:
	case len(c.Unread) > 0:
		c.Verdict = Unknown
	default:
		c.Command = command
	}
	return c.Report, ctx.Err()
}

func (c *cluster) block(code, text, next string) {
	c.Verdict = Blocked
	c.Findings = append(c.Findings, Finding{Code: code, Severity: "error", Text: text, Next: next})
}

func (c *cluster) warn(code, text, next string) {
	c.Findings = append(c.Findings, Finding{Code: code, Severity: "warning", Text: text, Next: next})
}

func (c *cluster) isInstalled() bool { return slices.ContainsFunc(c.daemonSets, isWeir) }

func (c *cluster) checkServer(ctx context.Context) {
	if olderThan(c.Kubernetes, "1.30") {
		c.block("old-kubernetes", "Weir needs Kubernetes 1.30 or later", "upgrade the cluster")
	}

	var system corev1.Namespace
	c.noteUnread("the Namespace kube-system", c.api.Get(ctx, systemPath, &system))
	const label = "pod-security.kubernetes.io/enforce"
	if level := system.Labels[label]; slices.Contains([]string{"baseline", "restricted"}, level) {
		c.block("pod-security",
			"kube-system has the Pod Security level "+level+", which refuses the privileged agents unless the API server exempts it",
			"install into a namespace with the label "+label+"=privileged")
	}

	if c.Platform == gke {
		c.Unseen = append(c.Unseen,
			"whether a firewall keeps the control plane from the webhook on port 9443 of the nodes, as in private clusters")
	}
}

// olderThan reports whether a version precedes the limit. It is false for a version that cannot be read.
func olderThan(version, limit string) bool {
	v, err := kubeversion.ParseGeneric(version)
	return err == nil && v.LessThan(kubeversion.MustParseGeneric(limit))
}
