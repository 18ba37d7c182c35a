package cluster

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestANodeWithoutAMachineLeavesItsAddressToThePod(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	p.n1.Write("policy.yaml", policyOf("b", "ingress: [{fromEndpoints: [{matchLabels: {pod: a}}]}]"))

	for _, label := range []string{"type: virtual-kubelet", "eks.amazonaws.com/compute-type: fargate"} {
		p.n1.Write("serverless.yaml", fmt.Sprintf(
			"{apiVersion: v1, kind: Node, metadata: {name: serverless, labels: {%s}}, status: {addresses: [{type: InternalIP, address: %s}]}}", label, p.a.Addresses[0]))
		p.InForce(1)

		assert.NoError(t, p.n1.Try(p.a.Netns, p.a.Addresses[0], p.b.Addresses[0], tcp80), label)
		for _, b := range p.Boxes {
			assert.Empty(t, warnings(t, b), label)
		}
	}
}

func TestWhyJudgesNoPolicyOnANodeWithoutAnAgent(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	const objects = `{apiVersion: v1, kind: Node, metadata: {name: far, labels: {%s}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: far, namespace: t, labels: {pod: far}}, spec: {nodeName: far}, status: {podIPs: [{ip: 10.99.0.7}]}}`
	p.n1.Write("policy.yaml", policyOf("far", "ingress: [{}]"))

	for label, want := range map[string]string{
		"kubernetes.io/os: linux":                 "ingress of t/far: deny",
		"kubernetes.io/os: windows":               "not checked, the pod runs on the Windows node far, where no agent",
		"type: virtual-kubelet":                   "not checked, the pod runs on the virtual node far, where no agent",
		"eks.amazonaws.com/compute-type: fargate": "not checked, the pod runs on the Fargate node far, where no agent",
	} {
		p.n1.Write("far.yaml", fmt.Sprintf(objects, label))
		p.InForce(1)
		assert.Contains(t, weir(t, "--socket", p.n1.Socket(), "why", "t/a", "t/far:80"), want)
	}
}
