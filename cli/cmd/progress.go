package cmd

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// patience is how long a command may be silent before the progress line appears.
const patience = 2 * time.Second

// progress is a line on the terminal that shows a slow command's step and running time.
// All output passes through it, so that the line is erased first. The zero value shows nothing.
type progress struct {
	mu             sync.Mutex
	terminal       io.Writer // nil: there is none, or the command has ended
	command, doing string
	started, wrote time.Time
	width          int  // of the line on the screen
	midLine        bool // the last output did not end its line
}

// showProgress starts the line if the standard error is a terminal, and the command's time grows with its input.
func (a *app) showProgress(c *cobra.Command) {
	f, ok := a.errOut.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) || os.Getenv("TERM") == "dumb" || !mayTakeLong(c) {
		return
	}
	p := &a.progress
	p.start(f, c.CommandPath(), time.Now())
	a.out, a.errOut = erasing{p, a.out}, erasing{p, a.errOut}
	c.SetOut(a.out)
	c.SetErr(a.errOut)
	go func() {
		for p.draw(time.Now()) {
			time.Sleep(patience / 8)
		}
	}()
}

// mayTakeLong leaves out the commands that follow events or hand the terminal on, because their silence is no work.
func mayTakeLong(c *cobra.Command) bool {
	for c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	return slices.Contains([]string{"policy", "check", "flows", "ui"}, c.Name())
}

func (p *progress) start(terminal io.Writer, command string, now time.Time) {
	p.terminal, p.command, p.doing, p.started, p.wrote = terminal, command, "working", now, now
}

// step names the work that begins now.
func (p *progress) step(doing string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.doing = doing
}

// draw renews the line if it is due. It reports false after stop.
func (p *progress) draw(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.terminal != nil && !p.midLine && now.Sub(p.wrote) >= patience {
		line := fmt.Sprintf("%s: %s (%s)", p.command, p.doing, now.Sub(p.started).Truncate(time.Second))
		p.width = max(p.width, len(line))
		fmt.Fprintf(p.terminal, "\r%-*s", p.width, line)
	}
	return p.terminal != nil
}

// stop erases the line for good.
func (p *progress) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
	p.terminal = nil
}

// erase uses spaces, because not every console of Windows knows escape sequences.
func (p *progress) erase() {
	if p.width > 0 {
		fmt.Fprint(p.terminal, "\r", strings.Repeat(" ", p.width), "\r")
		p.width = 0
	}
}

// erasing is a writer that first erases the progress line.
type erasing struct {
	p *progress
	w io.Writer
}

func (e erasing) Write(b []byte) (int, error) {
	e.p.mu.Lock()
	defer e.p.mu.Unlock()
	e.p.erase()
	n, err := e.w.Write(b)
	if n > 0 {
		e.p.wrote, e.p.midLine = time.Now(), b[n-1] != '\n'
	}
	return n, err
}
