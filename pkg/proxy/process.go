package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// External as Process.Binary means that somebody else runs the proxy.
const External = "external"

const (
	program   = "weir-proxy"
	startWait = 30 * time.Second
	dialEvery = 10 * time.Millisecond
	maxLog    = 4 << 20 // bytes; a longer log is emptied at the next start
)

// Process starts, finds and stops weir-proxy. Only one goroutine may use it.
type Process struct {
	Binary           string // a path, or External; empty: weir-proxy beside this program
	RunDir, StateDir string // of the agent
	Root             bpf.Root

	exited chan error // of the process that was started last; nil: it is known to have ended
}

func (p *Process) socket() string  { return filepath.Join(p.RunDir, "proxy.sock") }
func (p *Process) logFile() string { return filepath.Join(p.RunDir, "proxy.log") }

func (p *Process) net() Net {
	return Net{Path: filepath.Join(p.RunDir, "proxy.netns"), Pin: filepath.Join(p.Root.Path, "proxy_listener")}
}

// Connect connects to the proxy. If none answers and start is set, it starts one or waits for
// the external one, for 30 seconds at most.
func (p *Process) Connect(ctx context.Context, start bool) (net.Conn, error) {
	wait := startWait
	if p.Binary == External {
		wait = patience // the status must tell it soon
	}
	for deadline, started := time.Now().Add(wait), false; ; {
		conn, err := net.DialTimeout("unix", p.socket(), patience)
		if err == nil {
			return conn, nil
		}
		if !start || time.Now().After(deadline) {
			return nil, fmt.Errorf("the proxy does not listen: %w", err)
		}
		if p.exited == nil && p.Binary != External {
			if err := p.start(); err != nil {
				return nil, err
			}
			started = true
		}
		select {
		case err := <-p.exited:
			if p.exited = nil; started {
				return nil, fmt.Errorf("the proxy ended at its start (%v); its log is %s", err, p.logFile())
			}
		case <-time.After(dialEvery):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Upgrade starts a successor if the running proxy is another build than the binary.
func (p *Process) Upgrade(running string) error {
	if p.Binary == External || p.exited != nil && len(p.exited) == 0 {
		return nil
	}
	if _, build, err := p.find(); err != nil || build == running {
		return err
	}
	return p.start()
}

// find returns the binary's path, and a text that changes when the file is replaced.
func (p *Process) find() (path, build string, err error) {
	if path = p.Binary; path == "" {
		if path, err = os.Executable(); err != nil {
			return "", "", fmt.Errorf("find %s: %w; set --proxy", program, err)
		}
		path = filepath.Join(filepath.Dir(path), program)
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", "", fmt.Errorf("find %s: %w; install it there, or set --proxy", program, err)
	}
	return path, fmt.Sprintf("%d-%d", info.Size(), info.ModTime().UnixNano()), nil
}

// start starts a proxy that outlives this process.
func (p *Process) start() error {
	path, build, err := p.find()
	if err != nil {
		return err
	}
	flags := os.O_CREATE | os.O_APPEND | os.O_WRONLY
	if info, err := os.Stat(p.logFile()); err == nil && info.Size() > maxLog {
		flags |= os.O_TRUNC
	}
	log, err := os.OpenFile(p.logFile(), flags, 0o640)
	if err != nil {
		return fmt.Errorf("open the proxy's log: %w", err)
	}
	defer log.Close()
	cmd := &exec.Cmd{
		Path: path, Args: []string{program, "--socket", p.socket(), "--state-dir", filepath.Join(p.StateDir, "proxy"), "--bpf-root", p.Root.Path, "--netns", p.net().Path, "--build", build},
		Dir: p.RunDir, Stdout: log, Stderr: log, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := p.net().Do(cmd.Start); err != nil {
		return fmt.Errorf("start %s: %w", path, err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	p.exited = exited
	return nil
}

// PIDs lists the proxies that agents with this run directory have started, draining ones too.
func (p *Process) PIDs() (pids []int) {
	entries, _ := os.ReadDir("/proc") // without it the agent does not start
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && p.started(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// started recognises a proxy by its arguments and its working directory. The arguments alone
// could be those of a proxy in a container.
func (p *Process) started(pid int) bool {
	args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if !strings.Contains(string(args), "\x00--socket\x00"+p.socket()+"\x00") {
		return false
	}
	cwd, err1 := os.Stat(fmt.Sprintf("/proc/%d/cwd", pid))
	run, err2 := os.Stat(p.RunDir)
	return err1 == nil && err2 == nil && os.SameFile(cwd, run)
}

// Netns returns the path of the proxy's network namespace.
func (p *Process) Netns() string { return p.net().Path }

// Stop kills the processes of PIDs and waits for their end.
func (p *Process) Stop() (err error) {
	for _, pid := range p.PIDs() {
		if failed := p.kill(pid); failed != nil && !errors.Is(failed, unix.ESRCH) {
			err = errors.Join(err, fmt.Errorf("stop the proxy, process %d: %w", pid, failed))
		}
	}
	return err
}

func (p *Process) kill(pid int) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if !p.started(pid) { // the number belongs to another process by now
		return nil
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil {
		return err
	}
	for deadline := time.Now().Add(startWait); time.Now().Before(deadline); {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 1000); n > 0 {
			return nil
		}
	}
	return os.ErrDeadlineExceeded
}

// Remove stops the proxy and removes its network.
func (p *Process) Remove() error { return errors.Join(p.Stop(), p.net().Remove()) }

// List describes the things that Remove would remove.
func (p *Process) List() (things []string) {
	for _, pid := range p.PIDs() {
		things = append(things, fmt.Sprintf("process %d (%s)", pid, program))
	}
	if p.net().Exists() {
		things = append(things, fmt.Sprintf("link %s and the network namespace %s", Device, p.net().Path))
	}
	return things
}
