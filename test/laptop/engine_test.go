package laptop

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// refuse answers TCP with a reset, because the kernel limits the rate of ICMP errors.
const refuse = "chain refuse {\nip protocol tcp reject with tcp reset\nreject\n}\n"

// engine stands in for a plugin that enforces NetworkPolicies over IPv4, and knows no other kind.
// It writes plain nftables rules, and shares no code with Weir's resolver.
type engine struct {
	t       *testing.T
	server  *apiserver.Server
	nodes   []lab.Netns
	applied string // the rules on the nodes

	pods       corev1.PodList
	namespaces corev1.NamespaceList
	policies   networkingv1.NetworkPolicyList
}

// sync reads the cluster, and replaces the rules of all nodes if they differ.
func (e *engine) sync() {
	e.pods = list[corev1.PodList](e, "/api/v1/pods")
	e.namespaces = list[corev1.NamespaceList](e, "/api/v1/namespaces")
	e.policies = list[networkingv1.NetworkPolicyList](e, "/apis/networking.k8s.io/v1/networkpolicies")

	rules := fmt.Sprintf("table ip engine\ndelete table ip engine\ntable ip engine {\n%s%s%s}\n",
		refuse, e.chain(networkingv1.PolicyTypeIngress), e.chain(networkingv1.PolicyTypeEgress))
	if rules == e.applied {
		return
	}

	for _, node := range e.nodes {
		nft := exec.Command("nsenter", "--net="+string(node), "nft", "-f", "-")
		nft.Stdin = strings.NewReader(rules)
		out, err := nft.CombinedOutput()
		assert.NoError(e.t, err, "%s\n%s", rules, out)
	}
	e.applied = rules
}

func list[T any](e *engine, path string) (objects T) {
	code, text := e.server.Do("GET", path, "")
	assert.Equal(e.t, http.StatusOK, code, text)
	assert.NoError(e.t, json.Unmarshal([]byte(text), &objects))
	return objects
}

// chain returns the rules of one direction. A packet must pass the chains of both.
func (e *engine) chain(direction networkingv1.PolicyType) string {
	own, other := "daddr", "saddr"
	if direction == networkingv1.PolicyTypeEgress {
		own, other = other, own
	}

	var accepts, rejects string
	for _, p := range e.policies.Items {
		if !slices.Contains(p.Spec.PolicyTypes, direction) {
			continue
		}

		for _, pod := range e.addresses(&p.Spec.PodSelector, p.Namespace) {
			rejects += fmt.Sprintf("ip %s %s goto refuse\n", own, pod)
			for _, match := range e.allowed(p, direction, other) {
				accepts += fmt.Sprintf("ip %s %s %s accept\n", own, pod, match)
			}
		}
	}
	return fmt.Sprintf("chain %s {\ntype filter hook forward priority 0\nct state established,related accept\n%s%s}\n", direction, accepts, rejects)
}

// allowed returns a match for each peer and port that a policy allows. field is the peer's address in the packet.
func (e *engine) allowed(p networkingv1.NetworkPolicy, direction networkingv1.PolicyType, field string) (matches []string) {
	add := func(peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) {
		for _, peer := range e.peerMatches(peers, p.Namespace, field) {
			for _, port := range portMatches(ports) {
				matches = append(matches, peer+" "+port)
			}
		}
	}

	if direction == networkingv1.PolicyTypeIngress {
		for _, rule := range p.Spec.Ingress {
			add(rule.From, rule.Ports)
		}
	} else {
		for _, rule := range p.Spec.Egress {
			add(rule.To, rule.Ports)
		}
	}
	return matches
}

func (e *engine) peerMatches(peers []networkingv1.NetworkPolicyPeer, namespace, field string) (matches []string) {
	if len(peers) == 0 {
		return []string{""}
	}

	for _, peer := range peers {
		if block := peer.IPBlock; block != nil {
			if !strings.Contains(block.CIDR, ":") {
				cidrs := append([]string{block.CIDR}, block.Except...)
				matches = append(matches, "ip "+field+" "+strings.Join(cidrs, " ip "+field+" != "))
			}
			continue
		}

		for _, n := range e.namespaces.Items {
			isOwn := peer.NamespaceSelector == nil && n.Name == namespace
			if !isOwn && !e.selects(peer.NamespaceSelector, n.Labels) {
				continue
			}
			for _, pod := range e.addresses(cmp.Or(peer.PodSelector, &metav1.LabelSelector{}), n.Name) {
				matches = append(matches, "ip "+field+" "+pod)
			}
		}
	}
	return matches
}

// portMatches leaves out named ports, which no pod of the tests has.
func portMatches(ports []networkingv1.NetworkPolicyPort) (matches []string) {
	if len(ports) == 0 {
		return []string{""}
	}

	for _, p := range ports {
		protocol := strings.ToLower(string(*p.Protocol))
		switch {
		case p.Port == nil:
			matches = append(matches, "ip protocol "+protocol)
		case p.EndPort != nil:
			matches = append(matches, fmt.Sprintf("%s dport %d-%d", protocol, p.Port.IntVal, *p.EndPort))
		case p.Port.StrVal == "":
			matches = append(matches, fmt.Sprintf("%s dport %d", protocol, p.Port.IntVal))
		}
	}
	return matches
}

// addresses returns those of the selected pods of a namespace.
func (e *engine) addresses(selector *metav1.LabelSelector, namespace string) (found []string) {
	for _, pod := range e.pods.Items {
		if pod.Namespace == namespace && pod.Status.PodIP != "" && e.selects(selector, pod.Labels) {
			found = append(found, pod.Status.PodIP)
		}
	}
	return found
}

// selects is false for a nil selector.
func (e *engine) selects(selector *metav1.LabelSelector, set labels.Set) bool {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return assert.NoError(e.t, err) && parsed.Matches(set)
}
