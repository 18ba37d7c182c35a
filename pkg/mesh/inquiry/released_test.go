package inquiry

import (
	"bufio"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

const releasedInquiry = "mesh/inquiry.json"

// exchange has the first lines of a released operator of east, and of a released agent of west.
type exchange struct {
	Agent            netip.AddrPort
	Question, Answer string
}

func TestAReleasedOperatorGetsTheAnswerThatItKnows(t *testing.T) {
	formats.EachWith(t, releasedInquiry, func(t *testing.T, f formats.Fixture) {
		var released exchange
		f.Decode(releasedInquiry, &released)
		assert.EqualValues(t, Port, released.Agent.Port())

		agent := Answerer{Follows: func(peer string) bool { return peer == "east" }, MTU: func() int { return 1500 }}
		operator, conn := net.Pipe()
		var running sync.WaitGroup
		defer running.Wait()
		defer func() { _ = operator.Close() }()
		running.Go(func() { agent.answer(conn) })

		_, err := io.WriteString(operator, released.Question)
		require.NoError(t, err)
		answer, err := bufio.NewReader(operator).ReadString('\n')
		require.NoError(t, err)
		assert.Equal(t, released.Answer, answer)
	})
}

func TestAReleasedAgentGetsTheQuestionThatItKnows(t *testing.T) {
	formats.EachWith(t, releasedInquiry, func(t *testing.T, f formats.Fixture) {
		var released exchange
		f.Decode(releasedInquiry, &released)

		listener, at := listen(t)
		result := make(chan Result, 1)
		go func() { result <- AskAgent(t.Context(), at, "east") }()
		conn, err := listener.Accept()
		require.NoError(t, err)
		defer func() { _ = conn.Close() }()

		question, err := bufio.NewReader(conn).ReadString('\n')
		require.NoError(t, err)
		assert.Equal(t, released.Question, question)

		_, err = io.WriteString(conn, released.Answer)
		require.NoError(t, err)
		_, _ = io.Copy(conn, conn) // the echo of the full packet, until the operator's reset
		assert.Equal(t, Fit, <-result)
	})
}
