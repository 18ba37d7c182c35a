package meshapi

import (
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
)

func rule(group string, resources []string, verbs ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{APIGroups: []string{group}, Resources: resources, Verbs: verbs}
}

// ReaderRules are all rights of the account whose token a peer gets.
func ReaderRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		rule("", []string{"nodes", "services"}, "list", "watch"),
		rule("discovery.k8s.io", []string{"endpointslices"}, "list", "watch"),
		rule(v1alpha1.Group, []string{"weirnodes", "weiridentities", "weirendpointslices"}, "list", "watch"),
	}
}

// AgentRules are the rights that agents gain with the first peer.
func AgentRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{rule(v1alpha1.Group, []string{PeerResource, NodeResource}, "list", "watch")}
}

// OperatorRules are the cluster-wide rights that the operator gains with the first peer.
func OperatorRules() []rbacv1.PolicyRule {
	nameCluster := rule("", []string{"namespaces"}, "get", "patch")
	nameCluster.ResourceNames = []string{mesh.NamesNamespace}

	return []rbacv1.PolicyRule{
		nameCluster,
		rule(v1alpha1.Group, []string{PeerResource}, "list", "watch"),
		rule(v1alpha1.Group, []string{PeerResource + "/status"}, "update"),
		rule(v1alpha1.Group, []string{NodeResource, "weirendpointslices"}, "list", "watch", "create", "update", "delete"),
		rule(v1alpha1.Group, []string{"weiridentities"}, "get", "list", "watch", "create", "delete"),
		rule(v1alpha1.Group, []string{"weirclaims"}, "get", "create"),
		rule("", []string{"nodes", "services"}, "list", "watch"),
		rule("discovery.k8s.io", []string{"endpointslices"}, "list", "watch", "create", "update", "delete"),
	}
}

// SecretRules let the operator read the Secret of one peer. They belong in a Role of its namespace.
func SecretRules(secret string) []rbacv1.PolicyRule {
	read := rule("", []string{"secrets"}, "get")
	read.ResourceNames = []string{secret}
	return []rbacv1.PolicyRule{read}
}
