package guard

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// A policy from the agent's socket is in force as a whole or not at all.
func FuzzControlMessages(f *testing.F) {
	f.Add(`{"policy":{"sets":{"1":{"parser":1,"rules":[{"id":1,"http":[{"path":"/a","headers":[{"name":"a"}]}]}]}}}}
{"policy":{"sets":{"2":{"parser":1,"rules":[{"http":[{"path":"("}]}]}}}}
{"learn":{"names":["a"],"addrs":["::1"]},"log":[{"source":"1.2.3.4:5","dns":{}}]}
{"policy":{"sets":{"2":{"parser":2,"rules":[{"dns":["*.a"]}]}}}}
`)
	f.Fuzz(func(t *testing.T, stream string) {
		agent, proxy := net.Pipe()
		defer proxy.Close()
		go func() { io.WriteString(agent, stream); agent.Close() }()
		g := New(func(Tuple) (Row, bool) { return Row{Egress: End{Sets: [2]types.L7SetID{1}}}, true })
		c, known := wire.NewConn(proxy), false
		for m, err := c.Receive(); err == nil; m, err = c.Receive() {
			if m.Policy != nil && g.SetPolicy(*m.Policy) == nil {
				_, known = m.Policy.Sets[1]
			}
			_, err := g.Flow(Tuple{}).RulesNow()
			require.Equal(t, known, err == nil)
		}
	})
}
