package main

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// awaitAnswer reads an answer, which must have the status. It reports whether the connection stays open.
func awaitAnswer(conn net.Conn, status int) (open bool, err error) {
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return false, err
	}
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != status {
		return false, errors.Join(fmt.Errorf("the answer is %d %q", answer.StatusCode, text), err)
	}
	return !answer.Close, nil
}

// keepAlive uses each connection until an answer ends it, and repeats no request.
func keepAlive(f *flow) {
	address := net.JoinHostPort(retry(f, f.lookUp).String(), "8000")
	for {
		conn := retry(f, func() (net.Conn, error) { return dialer.Dial("tcp", address) })
		for open := true; open; time.Sleep(time.Second / time.Duration(f.number)) {
			begin := time.Now()
			_ = conn.SetDeadline(begin.Add(timeout))
			_, _ = io.WriteString(conn, "GET /rates/eur%2Fusd HTTP/1.1\r\nHost: gateway\r\n\r\n") // a failure shows in the answer
			var err error
			open, err = awaitAnswer(conn, http.StatusOK)
			f.record(begin, err)
		}
		_ = conn.Close()
	}
}

func deniedRequests(f *flow) {
	ip := retry(f, f.lookUp)
	f.repeat(func(int) error {
		return send("tcp", ip, 8000, "GET /rates/..%2Fadmin HTTP/1.0\r\n\r\n", func(conn net.Conn) error {
			_, err := awaitAnswer(conn, http.StatusForbidden)
			return err
		})
	})
}

// handshake speaks TLS to a server that accepts every name.
func handshake(ip *net.IPAddr, name string) error {
	return send("tcp", ip, 443, "", func(conn net.Conn) error {
		return tls.Client(conn, &tls.Config{ServerName: name, InsecureSkipVerify: true}).Handshake()
	})
}

func allowedHandshakes(f *flow) {
	ip := retry(f, f.lookUp)
	f.repeat(func(int) error { return handshake(ip, f.service) })
}

func deniedHandshakes(f *flow) {
	ip := retry(f, f.lookUp)
	f.repeat(func(int) error {
		if err := handshake(ip, "denied.example.test"); err == nil || !strings.Contains(err.Error(), "remote error") {
			return fmt.Errorf("a denied name got no alert: %v", err)
		}
		return nil
	})
}
