// Command app is the server and client that stands in for applications. Each argument is KIND,NAME,ADDRESS[,NUMBER]. Each result is a line
// "MILLISECONDS POD NAME ok" or "MILLISECONDS POD NAME FAIL ERROR" in the folder $RES.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const patience = 5 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type task struct {
	name, address string
	number        int
	results       io.Writer
}

func main() {
	results := must(os.OpenFile(os.Getenv("RES")+"/"+os.Getenv("POD")+".log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))

	for _, arg := range os.Args[1:] {
		fields := append(strings.Split(arg, ","), "2")
		t := task{name: fields[1], address: fields[2], number: must(strconv.Atoi(fields[3])), results: results}
		switch kind := fields[0]; kind {
		case "once":
			must(0, t.call(true))
			return
		case "need":
			must(0, t.call(true))
		case "announce":
			listener := must(net.Listen("tcp", t.address))
			t.announce(listener)
			go serve(listener)
		case "each":
			go t.callEachMember()
		case "serve":
			go serve(must(net.Listen("tcp", t.address)))
		case "serveudp":
			go serveDatagrams(must(net.ListenPacket("udp", t.address)))
		case "call", "connect":
			go t.repeat(time.Duration(t.number)*time.Second, kind == "call", func() int { return 1 })
		case "load":
			go t.repeat(time.Second/5, true, func() int {
				rate, _ := strconv.Atoi(control("rate"))
				return rate / 5
			})
		case "lookup":
			go t.lookUp()
		case "stream", "udp":
			go t.hold(map[string]string{"stream": "tcp4", "udp": "udp4"}[kind], func() { time.Sleep(time.Second) })
		case "pool":
			for range t.number {
				go t.hold("tcp4", awaitPoke)
			}
		default:
			log.Fatalf("the kind %q is not known", kind)
		}
	}

	select {}
}

// lookUp asks for a name t.number times a second. It gives up before the resolver would ask again.
func (t task) lookUp() {
	for range time.Tick(time.Second / time.Duration(t.number)) {
		go func() {
			begin := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()

			_, err := new(net.Resolver).LookupIP(ctx, "ip4", t.address)
			_ = t.report(begin, err)
		}()
	}
}

func control(file string) string {
	text, _ := os.ReadFile("/ctl/" + file) // it may not exist yet
	return strings.TrimSpace(string(text))
}

func awaitPoke() {
	for was := control("poke"); was == control("poke"); {
		time.Sleep(time.Second)
	}
}

func (t task) report(begin time.Time, err error) error {
	result := "ok"
	if err != nil {
		result = fmt.Sprint("FAIL ", err)
	}
	must(fmt.Fprintln(t.results, begin.UnixMilli(), os.Getenv("POD"), t.name, result))
	return err
}

func ask(c net.Conn) error {
	_ = c.SetDeadline(time.Now().Add(patience))
	_, err := io.WriteString(c, "hi\n")
	if err == nil {
		_, err = bufio.NewReaderSize(c, 16).ReadString('\n')
	}
	return err
}

// useOddPortsToo spares the client most of a core. At 300 calls a second, all even ports are in TIME_WAIT after
// 47 seconds, and Linux then tries each of them at every connect, with any network plugin.
func useOddPortsToo(_, _ string, raw syscall.RawConn) error {
	const localPortRange, fromPort1 = 51, 1
	return raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, localPortRange, fromPort1) // an older kernel may lack it
	})
}

func (t task) call(talk bool) error {
	begin := time.Now()
	c, err := (&net.Dialer{Timeout: patience, Control: useOddPortsToo}).Dial("tcp4", t.address)
	if err == nil {
		if talk {
			err = ask(c)
		}
		_ = c.Close()
	}
	return t.report(begin, err)
}

func (t task) repeat(pause time.Duration, talk bool, calls func() int) {
	for tick := time.Tick(pause); ; <-tick {
		for range calls() {
			go func() { _ = t.call(talk) }()
		}
	}
}

// hold keeps one connection open, without keepalives.
func (t task) hold(network string, wait func()) {
	for ; ; time.Sleep(2 * time.Second) {
		begin := time.Now()
		c, err := (&net.Dialer{Timeout: patience, KeepAlive: -1}).Dial(network, t.address)
		if t.report(begin, err) != nil {
			continue
		}
		for t.report(time.Now(), ask(c)) == nil {
			wait()
		}
		_ = c.Close()
	}
}

func serve(l net.Listener) {
	for {
		c := must(l.Accept())
		_ = c.(*net.TCPConn).SetKeepAlive(false)
		go func() {
			for lines := bufio.NewScanner(c); lines.Scan(); {
				switch lines.Text() {
				case "hi":
					_, _ = io.WriteString(c, "hello\n")
				case "": // the end of a probe's request
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
				}
			}
			_ = c.Close()
		}()
	}
}

func serveDatagrams(c net.PacketConn) {
	for buffer := make([]byte, 16); ; {
		_, from, err := c.ReadFrom(buffer)
		_, _ = c.WriteTo([]byte("hello\n"), must(from, err))
	}
}
