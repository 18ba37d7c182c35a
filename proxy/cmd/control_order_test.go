package cmd

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

func TestThePolicyOfAnAbandonedConnectionDoesNotReplaceANewerOne(t *testing.T) {
	p := &proxy{active: t.Context()}
	abandoned, current := &wire.Conn{}, &wire.Conn{}
	var applied []string

	p.fromAgent(current, 2, func() { applied = append(applied, "new") })
	p.fromAgent(abandoned, 1, func() { applied = append(applied, "old") })
	assert.Same(t, current, p.agent.Load())

	p.fromAgent(current, 2, func() { applied = append(applied, "next") })
	assert.Equal(t, []string{"new", "next"}, applied)
}
