package lab

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/types"
)

// Serve opens every port that the lab's pods and hosts declare; the ports of pods in
// the node's network are opened on every node. Then it writes server.ready and answers
// until ctx ends: by an echo on TCP and UDP, by an INIT ACK to each INIT on SCTP. HTTP requests,
// and DNS queries on 53/UDP, get answers of their protocol.
func (l *Lab) Serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, p := range l.Record.Pods {
		if err := ServePorts(ctx, &wg, p.Netns, p.Ports, l.Record.Hosts); err != nil {
			return fmt.Errorf("serving pod %s: %w", p.Key(), err)
		}
	}
	for _, h := range l.Record.Hosts {
		if err := ServePorts(ctx, &wg, h.Netns, h.Ports, l.Record.Hosts); err != nil {
			return fmt.Errorf("serving host %s: %w", h.Name, err)
		}
	}
	for _, n := range l.Nodes() {
		if err := ServePorts(ctx, &wg, n.Node(), l.nodePorts(), l.Record.Hosts); err != nil {
			return fmt.Errorf("serving the pods in the node's network: %w", err)
		}
	}
	ready := filepath.Join(l.dir, "server.ready")
	if err := os.WriteFile(ready, nil, 0o644); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// nodePorts are the ports of the pods in the node's network, each once.
func (l *Lab) nodePorts() []Port {
	var out []Port
	for _, p := range l.Record.HostPods {
		for _, port := range p.Ports {
			if !slices.Contains(out, port) {
				out = append(out, port)
			}
		}
	}
	return out
}

// ServePorts opens the ports inside a namespace on all its addresses; the
// answering goroutines end with ctx.
func ServePorts(ctx context.Context, wg *sync.WaitGroup, ns Netns, ports []Port, hosts []*AttachedHost) error {
	sctp := false
	for _, p := range ports {
		var c io.Closer
		var err error
		switch p.Proto {
		case types.ProtoTCP:
			c, err = serveTCP(ctx, wg, ns, p.Port)
		case types.ProtoUDP:
			c, err = serveUDP(wg, ns, p.Port, hosts)
		case types.ProtoSCTP:
			sctp = true
			continue
		default:
			return fmt.Errorf("port %s: the lab can serve only TCP, UDP and SCTP", p)
		}
		if err != nil {
			return fmt.Errorf("port %s: %w", p, err)
		}
		context.AfterFunc(ctx, func() { c.Close() })
	}
	if sctp {
		return serveSCTP(ctx, wg, ns, ports)
	}
	return nil
}

func serveTCP(ctx context.Context, wg *sync.WaitGroup, ns Netns, port uint16) (io.Closer, error) {
	var ln net.Listener
	err := ns.Do(func() (err error) {
		ln, err = net.Listen("tcp", fmt.Sprintf(":%d", port))
		return err
	})
	if err != nil {
		return nil, err
	}
	wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { echo(ctx, conn) })
		}
	})
	return ln, nil
}

// echo sends back what comes, for as long as the peer keeps the connection. A connection
// that begins with an HTTP request gets an HTTP answer instead, for trying HTTP rules.
func echo(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	defer conn.Close()
	buf := make([]byte, 4096)
	for first := true; ; first = false {
		conn.SetDeadline(time.Now().Add(10 * time.Minute))
		n, err := conn.Read(buf)
		if err != nil {
			return
		}
		if first && requestLine.Match(buf[:n]) {
			answerHTTP(conn, io.MultiReader(bytes.NewReader(buf[:n]), conn))
			return
		}
		if _, err := conn.Write(buf[:n]); err != nil {
			return
		}
	}
}

func serveUDP(wg *sync.WaitGroup, ns Netns, port uint16, hosts []*AttachedHost) (io.Closer, error) {
	var conns []*net.UDPConn
	// One socket for each family: with a dual-stack socket this code would have to choose
	// the source address of each answer.
	err := ns.Do(func() error {
		for _, network := range []string{"udp4", "udp6"} {
			c, err := net.ListenUDP(network, &net.UDPAddr{Port: int(port)})
			if err != nil {
				return err
			}
			conns = append(conns, c)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, c := range conns {
		wg.Go(func() {
			buf := make([]byte, 65536)
			for {
				n, from, err := c.ReadFromUDPAddrPort(buf)
				if err != nil {
					return
				}
				answer := buf[:n]
				if port == 53 {
					answer = answerDNS(answer, hosts)
				}
				c.WriteToUDPAddrPort(answer, from) // a lost answer is a lost datagram
			}
		})
	}
	return closers{conns[0], conns[1]}, nil
}

type closers []io.Closer

func (c closers) Close() error {
	for _, one := range c {
		one.Close()
	}
	return nil
}
