package explain

import (
	"cmp"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// WithDraft returns the verdict of an explained connection with the policies of a draft added. The source has looked up the names.
func WithDraft(e Explanation, draft string, names []string) (string, error) {
	subject := cmp.Or(e.From.Policy, e.To.Policy)
	if subject == nil {
		return "", nil
	}

	objects, err := k8s.Decode([]byte(draft), "draft")
	if err != nil {
		return "", err
	}
	cluster, _ := subject.Subject.Labels.Get(labels.SourceK8s, labels.KeyCluster)
	added, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: cmp.Or(cluster, subject.Subject.Cluster)})
	if err != nil {
		return "", err
	}
	return e.WithPolicies(added, names).Verdict.String(), nil
}

// IsDenyRule reports whether a rule has denied a connection on purpose. It is false for nil, and for the
// tier Baseline, which is a default deny that the policies of a namespace are meant to override.
func IsDenyRule(j *Judgement) bool {
	isDenial := j != nil && j.Verdict != types.Allow && j.Proxy == nil
	return isDenial && j.Rule.Ref.Kind == types.KindPolicy && j.Rule.Tier != types.TierBaseline
}

// HTTPRequest returns "GET /path" for a flow; empty: it has none. A query that was the cause of a denial gets a stand-in.
func HTTPRequest(r gen.FlowRequest) string {
	if r.Reason == whytext.DeniedForQuery && !strings.Contains(r.Path, "?") {
		r.Path += "?..."
	}
	return strings.TrimSpace(r.Method + " " + r.Path)
}

// RequestOf returns the request of a flow as a question; nil: it has none.
func RequestOf(r gen.FlowRequest) (*Request, error) {
	if r.Protocol == "TLS" {
		return WithServerName(nil, cmp.Or(r.ServerName, NoServerName), r.Ech)
	}
	return ParseRequest(HTTPRequest(r), r.Host, nil, r.Query)
}
