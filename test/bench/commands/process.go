package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	stopped = "stopped at the limit"
	refused = "refused as too large"

	// maxWait ends a process that waits instead of working.
	maxWait = 15 * time.Minute
)

// cost is what one run has used. The zero value was not measured.
type cost struct {
	cpu     time.Duration
	memory  int64  // the peak, in bytes
	output  int64  // bytes
	problem string // stopped, refused, or what went wrong
}

func (c cost) hasFailed() bool {
	return c.problem != "" && c.problem != stopped && c.problem != refused
}

// runner runs a binary of weir.
type runner struct {
	binary string
	limit  time.Duration // of CPU time
	socket string        // of the stand-in for an agent
	in     input

	kubeconfig string // of the stand-in for an API server
}

// process is a running weir.
type process struct {
	*exec.Cmd
	stdout *bufio.Reader
	stderr bytes.Buffer

	stop      context.CancelFunc
	isStopped atomic.Bool  // by the limit
	memory    atomic.Int64 // the highest peak that was seen
}

// start gives the process its own environment, so that it finds neither the user's cluster nor the machine's agent.
func (r runner) start(ctx context.Context, arguments string) (*process, error) {
	p := &process{}
	ctx, p.stop = context.WithTimeout(ctx, maxWait)
	p.Cmd = exec.CommandContext(ctx, r.binary, strings.Fields(arguments)...)
	p.Dir, p.Stderr = r.in.dir, &p.stderr
	p.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.in.dir, "WEIR_SOCKET_PATH=" + r.socket, "KUBECONFIG=" + r.kubeconfig}

	stdout, err := p.StdoutPipe()
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		p.stop()
		return nil, err
	}
	p.stdout = bufio.NewReader(stdout)

	go func() {
		for ctx.Err() == nil {
			if p.sample() > r.limit {
				p.isStopped.Store(true)
				p.stop()
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return p, nil
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// sample notes the peak of memory, and returns the CPU time. The peak that wait reports would include this program's own.
func (p *process) sample() time.Duration {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid)) // it may have ended
	if m := peakMemory.FindSubmatch(status); m != nil {
		kB, _ := strconv.ParseInt(string(m[1]), 10, 64)
		p.memory.Store(kB << 10)
	}

	var used unix.Timespec
	clock := int32(^p.Process.Pid<<3 | 2) // as clock_getcpuclockid(3) makes it
	_ = unix.ClockGettime(clock, &used)   // likewise
	return time.Duration(used.Nano())
}

// wait returns the cost of the whole process.
func (p *process) wait() cost {
	output, _ := io.Copy(io.Discard, p.stdout)
	_ = p.Wait() // the caller judges the exit code
	p.stop()

	c := cost{cpu: p.ProcessState.UserTime() + p.ProcessState.SystemTime(), memory: p.memory.Load(), output: output}
	if p.isStopped.Load() {
		c.problem = stopped
	}
	return c
}

// failure has the exit code and the last line of the standard error.
func (p *process) failure() string {
	lines := strings.Split(strings.TrimSpace(p.stderr.String()), "\n")
	return fmt.Sprintf("%s: %.200s", p.ProcessState, lines[len(lines)-1])
}

func (r runner) measure(ctx context.Context, c benchCase) (cost, error) {
	p, err := r.start(ctx, r.in.expand(c.command))
	if err != nil {
		return cost{}, err
	}
	if c.request != "" {
		return r.measureRequest(ctx, p, c), nil
	}

	used := p.wait()
	switch code := p.ProcessState.ExitCode(); {
	case used.problem != "" || code == c.code:
	case c.refuses && code == 2:
		used.problem = refused
	default:
		used.problem = p.failure()
	}
	return used, nil
}

// measureRequest counts the CPU time of the request alone, and the memory of the whole server.
func (r runner) measureRequest(ctx context.Context, p *process, c benchCase) cost {
	line, _ := p.stdout.ReadString('\n')
	address := regexp.MustCompile(`http://\S+/`).FindString(line)
	if address == "" {
		used := p.wait()
		if used.problem == "" {
			used.problem = p.failure()
		}
		return used
	}

	var err error
	if c.after != "" {
		_, err = r.send(ctx, address, c.after)
	}
	before := p.sample()
	output, errRequest := r.send(ctx, address, c.request)
	after := p.sample()

	p.stop()
	used := p.wait()
	if used.problem != "" {
		return used
	}

	used.cpu, used.output = after-before, output
	if err := errors.Join(err, errRequest); err != nil {
		used.problem = err.Error()
	}
	return used
}

// send returns the size of the answer.
func (r runner) send(ctx context.Context, address, request string) (int64, error) {
	method, path, _ := strings.Cut(r.in.expand(request), " /")
	var body []byte
	if method == http.MethodPost {
		var err error
		if body, err = os.ReadFile(filepath.Join(r.in.dir, "draft.yaml")); err != nil {
			return 0, err
		}
	}

	q, err := http.NewRequestWithContext(ctx, method, address+path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	answer, err := (&http.Client{Timeout: maxWait, Transport: &http.Transport{DisableKeepAlives: true}}).Do(q)
	if err != nil {
		return 0, err
	}
	defer func() { _ = answer.Body.Close() }()

	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s: %.200s", answer.Status, bytes.TrimSpace(text))
	}
	return int64(len(text)), err
}
