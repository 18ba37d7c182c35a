package staged

import (
	"slices"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/clauses"
)

// isReplyToGonePod reports whether a connection is only a server's last packet to a client that was deleted.
// The records of earlier agents have such rows.
func isReplyToGonePod(c *traffic.Connection) bool {
	return c.To.IsUnknownPod() && c.Port >= history.FirstClientPort
}

// hasRetiredClient reports whether a call came from another namespace that is deleted, and has no successors.
// It has some if a rule admits it by a label of namespaces, as for previews.
func (q Check) hasRetiredClient(c *traffic.Connection) bool {
	namespace := c.From.Namespace()
	if namespace == "" || namespace == c.To.Namespace() || mesh.PeerOf(c.Example.FromPod) != "" {
		return false
	}
	if !q.Cluster.LacksNamespace(namespace) || !q.release().LacksNamespace(namespace) {
		return false
	}

	client, _ := labels.ParseArray(c.From.Labels...) // the connection was judged with them
	isShared := func(r labels.Requirement) bool { return isNamespaceLabel(r.Key) && r.Key != labels.KeyNamespaceName }
	return !slices.ContainsFunc(clauses.Of(q.InForce.Policies...), func(clause clauses.Clause) bool {
		if !clause.Allows() || clause.Peer == nil || clause.Peer.Labels == nil {
			return false
		}
		return clause.Peer.Labels.Matches(client) && slices.ContainsFunc(clause.Peer.Labels.Requirements(), isShared)
	})
}
