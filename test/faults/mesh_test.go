package faults

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
)

// harm says which wrong verdicts an operation may cause until its quiet point.
type harm int

const (
	harmless harm = iota
	closesOutside
	closes
	opens
)

// mesh sends datagrams from each end to each other one. The sockets stay open, so these are
// long flows, which the programs must judge again after a change.
type mesh struct {
	senders   [endCount]int
	receivers []unix.PollFd // by end, then by port

	mu            sync.Mutex
	flows         []flow
	must, mustNot map[flow]bool // during the operation
	wanted        map[flow]bool // at its quiet point
	round, first  uint32        // first: of the operation
	wrong         error         // the first violation of must or mustNot
	passed, held  int           // datagrams that must and mustNot judged
}

func (m *mesh) open(end int, ns lab.Netns) error {
	return ns.Do(func() error {
		for _, port := range append([]int{4000}, ports...) {
			fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				return err
			}
			if port == 4000 {
				m.senders[end] = fd
			} else {
				m.receivers = append(m.receivers, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
			}
			if err := unix.Bind(fd, &unix.SockaddrInet6{Port: port}); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *mesh) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, fd := range m.senders {
		unix.Close(fd)
	}
	for _, r := range m.receivers {
		unix.Close(int(r.Fd))
	}
	m.flows, m.receivers = nil, nil
}

// expect begins an operation. The two ends of a flow change one after the other, so a flow must
// stay denied only if the same end denies it before and after.
func (m *mesh) expect(before, after *world, h harm, restarts bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.flows, m.first = nil, m.round+1
	m.must, m.mustNot, m.wanted = map[flow]bool{}, map[flow]bool{}, map[flow]bool{}
	for i := range endCount * endCount * 2 * len(ports) {
		f := flow{from: i % endCount, to: i / endCount % endCount, family: i / endCount / endCount % 2, port: ports[i/endCount/endCount/2]}
		if f.from == f.to || min(f.from, f.to) >= podCount && f.to != nodeEnd || !before.connects(f) && !after.connects(f) {
			continue
		}
		out, in := before.verdicts(f)
		nextOut, nextIn := after.verdicts(f)
		firmOut := !before.unsettled(after, f.from, restarts)
		mayClose := !firmOut || h >= closes || h == closesOutside && max(f.from, f.to) >= podCount
		m.flows = append(m.flows, f)
		m.wanted[f] = after.connects(f) && nextOut && nextIn
		m.must[f] = !mayClose && m.wanted[f] && before.connects(f) && out && in
		m.mustNot[f] = h != opens && (firmOut && !out && !nextOut || !in && !nextIn)
	}
}

// probe sends one datagram on each flow. It returns an error if the verdicts are not yet those
// of the quiet point.
func (m *mesh) probe(when string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.round++
	for i, f := range m.flows {
		datagram := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, m.round), uint32(i))
		_ = unix.Sendto(m.senders[f.from], datagram, 0, &unix.SockaddrInet6{Addr: address(f.to, f.family).As16(), Port: f.port}) // a failure is a loss
	}
	arrived := map[flow]bool{}
	missing := func(f flow) bool { return m.must[f] && !arrived[f] }
	m.receive(arrived, when)
	// A busy kernel may put packets off.
	for end := time.Now().Add(5 * time.Second); m.wrong == nil && slices.ContainsFunc(m.flows, missing); m.receive(arrived, when) {
		if time.Now().After(end) {
			m.wrong = fmt.Errorf("packets: the allowed flow %s lost a datagram %s", m.flows[slices.IndexFunc(m.flows, missing)], when)
		}
		_, _ = unix.Poll(m.receivers, 100) // the loop handles an interruption
	}
	var err error
	for _, f := range m.flows {
		if m.must[f] {
			m.passed++
		} else if m.mustNot[f] {
			m.held++
		}
		if err == nil && arrived[f] != m.wanted[f] {
			err = fmt.Errorf("packets: %s arrives: %t, in the model: %t", f, arrived[f], m.wanted[f])
		}
	}
	return err
}

func (m *mesh) receive(arrived map[flow]bool, when string) {
	datagram := make([]byte, 8)
	for _, r := range m.receivers {
		for {
			if _, err := unix.Read(int(r.Fd), datagram); errors.Is(err, unix.EINTR) {
				continue
			} else if err != nil {
				break
			}
			round := binary.BigEndian.Uint32(datagram)
			if round < m.first {
				continue
			}
			f := m.flows[binary.BigEndian.Uint32(datagram[4:])]
			arrived[f] = arrived[f] || round == m.round
			if m.mustNot[f] && m.wrong == nil {
				m.wrong = fmt.Errorf("packets: the denied flow %s delivered a datagram %s", f, when)
			}
		}
	}
}

func (m *mesh) violation() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.wrong
}
