package client

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// absentWait is how long a patient client repeats a request while no agent process
// exists, because a restart takes a moment.
const absentWait = 5 * time.Second

// Times between two attempts.
const (
	patientMin = 20 * time.Millisecond
	patientMax = 250 * time.Millisecond
)

// patience limits how long a client repeats a request while the agent does not accept it.
type patience struct {
	runDir           string
	starting, absent time.Duration

	waited time.Duration // total of all calls
	alone  time.Duration // time without an agent process, since one was last seen
}

// Patient returns a client that repeats its requests while the agent starts, for at most
// the time wait. If the lock of the run directory shows that no agent runs, it gives up
// after 5 seconds (or after wait, if that is less). Use it only for requests that may be
// repeated, because an agent may end in the middle of one. It is for one caller at a
// time, and not for streams. It keeps its connection between two requests: if the agent has
// closed it meanwhile, that is one more reason to repeat a request.
func (c *Client) Patient(runDir string, wait time.Duration) *Client {
	p, api := *c, *c.api
	api.Client = transport{socket: c.socket, idle: make(chan net.Conn, 1)}
	p.api = &api
	p.patience = &patience{runDir: runDir, starting: wait, absent: min(absentWait, wait)}
	return &p
}

// again waits for the next attempt after a failure. It returns an error if there should
// be none.
func (p *patience) again(ctx context.Context, err error) error {
	if p == nil || !away(err) {
		return err
	}
	if AgentAlive(p.runDir) {
		p.alone = 0
	} else if p.alone >= p.absent {
		return v1.Errorf(v1.CodeUnreachable, "start it with weir-agent --config FILE, or start its service; its log says why it ended",
			"weir-agent is not running (run directory %s): %w", p.runDir, err)
	}
	if p.waited >= p.starting {
		code := v1.CodeOf(err)
		return v1.Errorf(code, "weir status shows what it waits for; agentWaitSeconds in the CNI configuration sets how long the plugin waits",
			"weir-agent is still starting after %s: %w", p.starting, err)
	}
	pause := min(max(p.waited/8, patientMin), patientMax)
	if !wait.Sleep(ctx, pause) {
		return fmt.Errorf("%w: %w", err, ctx.Err())
	}
	p.waited += pause
	p.alone += pause
	return nil
}

// AgentAlive reports whether an agent process holds the lock of the run directory. It
// takes no lock itself. If it cannot find out, it returns true.
func AgentAlive(runDir string) bool {
	f, err := os.Open(filepath.Join(runDir, v1.AgentLock))
	if err != nil {
		return !os.IsNotExist(err)
	}
	defer f.Close()
	return atomicfile.Locked(f)
}

// away reports whether the agent may not have carried out the request, because it does
// not run, is starting, or ended meanwhile.
func away(err error) bool {
	code := v1.CodeOf(err)
	return code == v1.CodeUnreachable || code == v1.CodeStarting
}
