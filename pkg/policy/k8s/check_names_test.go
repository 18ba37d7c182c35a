package k8s

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAStoredPolicyMayHaveANameThatLooksLikeABoolean(t *testing.T) {
	const policy = `{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": %q, "namespace": %q}, "spec": {"podSelector": {}}}`
	for _, word := range []string{"no", "yes", "on", "off", "true"} {
		assert.NoError(t, Check(fmt.Appendf(nil, policy, word, "shop")), word)
		assert.NoError(t, Check(fmt.Appendf(nil, policy, "web", word)), word)
	}
}
