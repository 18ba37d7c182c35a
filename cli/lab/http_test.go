package lab

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPortAnswersHTTP(t *testing.T) {
	client, server := net.Pipe()
	go echo(t.Context(), server)
	go io.WriteString(client, "POST /a?b HTTP/1.1\r\nHost: api\r\nContent-Length: 2\r\n\r\nhi")
	answer, err := http.ReadResponse(bufio.NewReader(client), nil)
	require.NoError(t, err)
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.JSONEq(t, `{"client": "pipe", "method": "POST", "host": "api", "path": "/a?b", "headers": {"Content-Length": ["2"]}}`, string(body))
}
