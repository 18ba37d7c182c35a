package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

var kinds = map[string]func(*flow){
	// NUMBER is the attempts a second.
	"http":        shortConnections,
	"dns":         lookups,
	"session":     session,
	"udp":         allowedDatagrams,
	"denied-udp":  deniedDatagrams,
	"denied-tcp":  deniedConnections,
	"keep-alive":  keepAlive,
	"denied-http": deniedRequests,
	"tls":         allowedHandshakes,
	"denied-tls":  deniedHandshakes,
	"api":         apiCalls,
	// NUMBER is the connections.
	"watch":  watch,
	"login":  login,
	"pool":   pool,
	"listen": listen,
	// NUMBER is the port.
	"serve": serveDatagrams,
}

// Keepalives would renew the entries of idle connections.
var dialer = net.Dialer{Timeout: timeout, KeepAlive: -1}

func (f *flow) lookUp() (*net.IPAddr, error) { return net.ResolveIPAddr("ip", f.service) }

// send opens a connection, writes the request, and calls then.
func send(network string, ip *net.IPAddr, port int, request string, then func(net.Conn) error) error {
	conn, err := dialer.Dial(network, net.JoinHostPort(ip.String(), strconv.Itoa(port)))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	return then(conn)
}

// shortConnections uses 50 ports. To a single port, Linux repeats some 14,000 source ports, which would fill no table.
func shortConnections(f *flow) {
	ip := retry(f, f.lookUp)
	f.repeat(func(n int) error {
		return send("tcp", ip, 8000+n%50, "GET / HTTP/1.0\r\n\r\n", func(conn net.Conn) error {
			answer, err := io.ReadAll(conn)
			if err == nil && !bytes.HasSuffix(answer, []byte("hello")) {
				return fmt.Errorf("the answer is %q", answer)
			}
			return err
		})
	})
}

func lookups(f *flow) {
	f.repeat(func(int) error {
		_, err := f.lookUp()
		return err
	})
}

const (
	echoPort = 7000
	allowed  = "allowed"
)

// allowedDatagrams sends no datagram twice, so it notices the losses that TCP hides.
func allowedDatagrams(f *flow) {
	ip := retry(f, f.lookUp)
	f.repeat(func(int) error {
		return send("udp", ip, echoPort, allowed, func(conn net.Conn) error {
			_, err := conn.Read(make([]byte, len(allowed)))
			return err
		})
	})
}

// deniedDatagrams only sends. The server reports arrivals, because its answers might be dropped.
func deniedDatagrams(f *flow) {
	ip := retry(f, f.lookUp)
	f.repeat(func(int) error {
		return send("udp", ip, echoPort, os.Getenv("HOSTNAME"), func(net.Conn) error { return nil })
	})
}

func serveDatagrams(f *flow) {
	conn := retry(f, func() (*net.UDPConn, error) { return net.ListenUDP("udp", &net.UDPAddr{Port: f.number}) })
	buffer := make([]byte, 256)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err == nil && string(buffer[:n]) != allowed {
			err = fmt.Errorf("a denied datagram of %s arrived from %s", buffer[:n], from)
		} else if err == nil {
			_, err = conn.WriteTo(buffer[:n], from)
		}
		f.record(time.Now(), err)
	}
}

func deniedConnections(f *flow) {
	address := net.JoinHostPort(retry(f, f.lookUp).String(), "5432")
	f.repeat(func(int) error {
		conn, err := net.DialTimeout("tcp", address, 500*time.Millisecond)
		if os.IsTimeout(err) {
			return nil
		} else if err != nil {
			return err
		}
		_ = conn.Close()
		return fmt.Errorf("a denied connection from %s was accepted", conn.LocalAddr())
	})
}

// connect logs in to PostgreSQL and runs a statement.
func (f *flow) connect(sql string) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig("user=postgres sslmode=disable host=" + f.service)
	if err != nil {
		return nil, err
	}
	config.DialFunc = dialer.DialContext
	config.ConnectTimeout = timeout

	conn, err := pgconn.ConnectConfig(context.Background(), config)
	if err != nil {
		return nil, err
	}
	return conn, execute(conn, sql)
}

func (f *flow) mustConnect(sql string) *pgconn.PgConn {
	return retry(f, func() (*pgconn.PgConn, error) { return f.connect(sql) })
}

func execute(conn *pgconn.PgConn, sql string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return conn.Exec(ctx, sql).Close()
}

func login(f *flow) {
	for range f.number {
		begin := time.Now()
		_, err := f.connect("SELECT 1")
		f.record(begin, err)
	}
}

// session keeps one connection busy.
func session(f *flow) {
	for {
		for conn := f.mustConnect("SELECT 1"); !conn.IsClosed(); time.Sleep(time.Second / time.Duration(f.number)) {
			f.record(time.Now(), execute(conn, "SELECT 1"))
		}
	}
}

// pool has idle connections on which the client speaks first.
func pool(f *flow) {
	f.finish(f.idle("SELECT 1"), func(conn *pgconn.PgConn) error { return execute(conn, "SELECT 1") })
}

// listen has idle connections on which the server speaks first.
func listen(f *flow) {
	conns := f.idle("LISTEN news")
	f.mustConnect("NOTIFY news")
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	f.finish(conns, func(conn *pgconn.PgConn) error { return conn.WaitForNotification(ctx) })
}

// idle opens the connections, prints "idle", and waits for the file /results/wake.
func (f *flow) idle(sql string) (conns []*pgconn.PgConn) {
	for range f.number {
		conns = append(conns, f.mustConnect(sql))
	}
	log.Print("idle")
	for ; ; time.Sleep(time.Second) {
		if _, err := os.Stat("/results/wake"); err == nil {
			return conns
		}
	}
}

// finish tries all connections and prints "done". It then stays, because the kubelet would start the program again.
func (f *flow) finish(conns []*pgconn.PgConn, attempt func(*pgconn.PgConn) error) {
	var attempts sync.WaitGroup
	for _, conn := range conns {
		attempts.Go(func() { f.record(time.Now(), attempt(conn)) })
	}
	attempts.Wait()
	f.flush()
	log.Print("done")
	time.Sleep(24 * time.Hour)
}
