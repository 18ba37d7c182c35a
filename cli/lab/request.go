package lab

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// NoAnswer is the result of a request that timed out.
const NoAnswer = "no-answer"

// Request is an HTTP request, or a DNS query for IPv4 addresses.
type Request struct {
	From   string // a pod, a host or a node
	To     string // NAME:PORT, as in the columns of a table
	Method string // of HTTP, or "query"
	Target string // the path or the DNS name
}

func (r Request) String() string {
	return fmt.Sprintf("%s -> %s %s %s", r.From, r.To, r.Method, r.Target)
}

// Ask sends a request to the first address of its server. It returns the HTTP status, the first
// address of the DNS answer, "no-address", "refused", or NoAnswer after wait. Unknown ends and
// broken connections are errors.
func (l *Lab) Ask(ctx context.Context, r Request, wait time.Duration) (answer string, err error) {
	network, ask := "tcp", askHTTP
	if r.Method == "query" {
		network, ask = "udp", askDNS
	}
	from, err := l.Source(r.From)
	if err != nil {
		return "", err
	}
	targets, column := l.Targets(), r.To+"/"+strings.ToUpper(network)
	i := slices.IndexFunc(targets, func(t Target) bool { return t.Column() == column })
	if i < 0 {
		return "", fmt.Errorf("the lab does not serve %s; use a column of its table", column)
	}
	err = from.Netns.Do(func() error {
		d := net.Dialer{Deadline: time.Now().Add(wait)}
		c, err := d.DialContext(ctx, network, net.JoinHostPort(targets[i].Addr.String(), fmt.Sprint(targets[i].Port.Port)))
		if err != nil {
			return err
		}
		defer c.Close()
		if err = c.SetDeadline(d.Deadline); err == nil {
			answer, err = ask(c, r)
		}
		return err
	})
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return NoAnswer, nil
	}
	return answer, err
}

func askHTTP(c net.Conn, r Request) (string, error) {
	if _, err := fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: %s\r\n\r\n", r.Method, r.Target, c.RemoteAddr()); err != nil {
		return "", err
	}
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return "", err
	}
	return strconv.Itoa(answer.StatusCode), nil
}
