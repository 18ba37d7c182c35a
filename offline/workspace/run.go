package workspace

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	maxOutputBytes  = 32 << 20
	maxMessageBytes = 1000
)

// ErrRenderFailed means that the command has ended by itself, with an error.
var ErrRenderFailed = errors.New("the command failed")

var errTooMuch = fmt.Errorf("the command prints more than %d MiB; leave out the CustomResourceDefinitions", maxOutputBytes>>20)

// RenderRunner runs a command once in each folder, however often that is read.
type RenderRunner struct {
	Timeout time.Duration

	runs sync.Map
}

// Objects returns a new copy of what a command prints, without Secrets. It fails if nothing is left.
func (r *RenderRunner) Objects(ctx context.Context, dir, command string) ([]*yamltext.Object, error) {
	once := sync.OnceValues(func() ([]part, error) { return r.run(ctx, dir, command) })
	first, _ := r.runs.LoadOrStore([2]string{dir, command}, once)
	parts, err := first.(func() ([]part, error))()
	if err != nil {
		return nil, err
	}

	objects, err := parse(parts)
	if err != nil {
		return nil, fmt.Errorf("the output is %s; send messages to the standard error", spell.Printable(err.Error()))
	}

	objects = slices.DeleteFunc(objects, func(o *yamltext.Object) bool { return o.Kind() == "Secret" })
	if !slices.ContainsFunc(objects, func(o *yamltext.Object) bool { return o.Kind() != "" && o.Kind() != "List" }) {
		return nil, errors.New("the command printed no objects; check that it chooses an environment with releases")
	}
	return objects, nil
}

func (r *RenderRunner) run(ctx context.Context, dir, command string) ([]part, error) {
	home, err := os.MkdirTemp("", "weir-render-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(home) }() // the output holds even if a tool has left read-only files

	outputDir := filepath.Join(home, "weir-output") // the command makes it

	// The signals of the terminal do not reach the command.
	ctx, release := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer release()

	tooSlow := fmt.Errorf("the command takes more than %s; raise --render-timeout", r.Timeout)
	ctx, stop := context.WithTimeoutCause(ctx, r.Timeout, tooSlow)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	output := &boundedOutput{cancel: cancel}
	var messages tail
	cmd := exec.CommandContext(ctx, "sh", "-ec", command)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=" + home, "RENDER_DIR=" + outputDir}
	cmd.Stdout = output
	cmd.Stderr = &messages
	cmd.WaitDelay = 5 * time.Second
	cancelWithChildren(cmd)

	err = cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) {
		_ = cmd.Cancel() // the children may have ended by now
	}

	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		said := spell.Printable(strings.Join(strings.Fields(string(messages)), " "))
		return nil, diagnosis.WithFix(fmt.Errorf("%w (%w) and said %q", ErrRenderFailed, err, said),
			"if it works for you, try it in a fresh clone with no variable but PATH")
	}

	written, err := readParts(outputDir, maxOutputBytes-int64(len(output.text)))
	return append(written, part{text: output.text}), err
}

// boundedOutput cancels a command that prints too much.
type boundedOutput struct {
	text   []byte
	cancel context.CancelCauseFunc
}

func (b *boundedOutput) Write(p []byte) (int, error) {
	if len(b.text)+len(p) > maxOutputBytes {
		b.cancel(errTooMuch)
		return 0, errTooMuch
	}
	b.text = append(b.text, p...)
	return len(p), nil
}

// tail keeps the end of a text, where tools name their error.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-maxMessageBytes):]
	return len(p), nil
}
