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
