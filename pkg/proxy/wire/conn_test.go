package wire

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func TestAMessageOfALaterVersionDoesNotDisturbTheNext(t *testing.T) {
	a, b := net.Pipe()
	sent := Message{ID: 7, Policy: &Policy{Revision: 3, Sets: map[types.L7SetID]types.L7Set{
		9: {Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: 4, HTTP: []types.HTTPMatch{{Path: "/a\n"}}}}},
	}}}
	go func() {
		defer a.Close()
		io.WriteString(a, `{"later":{"x":1}}`+"\n")
		NewConn(a).Send(sent)
	}()
	c := NewConn(b)
	for _, want := range []Message{{}, sent} {
		got, err := c.Receive()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	_, err := c.Receive()
	require.ErrorIs(t, err, io.EOF)
}
