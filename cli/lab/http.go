package lab

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
)

var requestLine = regexp.MustCompile(`^[A-Z]+ \S+ HTTP/1\.[01]\r\n`)

// answerHTTP reads one request from r, and answers on conn with a line of JSON about it.
func answerHTTP(conn net.Conn, r io.Reader) {
	request, err := http.ReadRequest(bufio.NewReader(r))
	if err != nil {
		return
	}
	request.Body.Close() // reads it to its end
	fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n")
	if request.Method != http.MethodHead {
		json.NewEncoder(conn).Encode(map[string]any{
			"client": conn.RemoteAddr().String(), "method": request.Method, "host": request.Host, "path": request.RequestURI, "headers": request.Header,
		})
	}
}
