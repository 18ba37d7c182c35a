package repo

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

const (
	renderTimeout    = 2 * time.Minute
	maxTemplateBytes = 192 << 20
	// A template must exceed both, so that neither a busy machine nor many cores get it refused.
	maxTemplateTime = 8 * time.Second
	maxTemplateCPU  = 4 * time.Second
)

// ErrEndless means that rendering was given up. Neither kustomize nor a template can be
// cancelled, so the work goes on, and the program should end soon.
var ErrEndless = errors.New("look for a template or a value that includes itself, or for an endless loop")

// templateRun is the state of the process at the start of a template.
type templateRun struct {
	name   string
	at     time.Time
	cpu    time.Duration
	memory int64
}

// running is the template of the goroutine that holds the lock of the libraries, or nil.
var running atomic.Pointer[templateRun]

// limitTemplate puts the work until the call of done under the limits of one template.
func limitTemplate(name string) (done func()) {
	running.Store(&templateRun{name: name, at: time.Now(), cpu: cpuTime(), memory: memoryInUse()})
	return func() { running.Store(nil) }
}

func memoryInUse() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() + samples[1].Value.Uint64())
}

func (r *templateRun) check() error {
	grown := memoryInUse() - r.memory
	if grown > maxTemplateBytes && grown < 2*maxTemplateBytes {
		runtime.GC() // it may be garbage
		grown = memoryInUse() - r.memory
	}

	switch {
	case running.Load() != r:
	case grown > maxTemplateBytes:
		return fmt.Errorf("%s needs more than %d MiB; %w", r.name, maxTemplateBytes>>20, ErrEndless)
	case time.Since(r.at) > maxTemplateTime && cpuTime()-r.cpu > maxTemplateCPU:
		return fmt.Errorf("%s takes more than %s; %w", r.name, maxTemplateTime, ErrEndless)
	}
	return nil
}

// withinLimits waits for render, unless it or one of its templates exceeds a limit.
func withinLimits[T any](name string, render func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = render()
		done <- err
	}()

	tick := time.Tick(10 * time.Millisecond)
	timeout := time.After(renderTimeout)
	for {
		select {
		case err := <-done:
			return result, err
		case <-timeout:
			return none, fmt.Errorf("rendering %s takes more than %s; choose a part with --root, or %w", name, renderTimeout, ErrEndless)
		case <-tick:
			if r := running.Load(); r != nil {
				if err := r.check(); err != nil {
					return none, err
				}
			}
		}
	}
}

// Guarded runs work that renders: under the limits of time and memory, and with Helm and kustomize to itself.
// The work must not call Read or Folder.Render, which guard themselves. name is for the error.
func Guarded[T any](name string, work func() T) (T, error) {
	return withinLimits(name, func() (T, error) {
		defer lockLibraries()()
		return work(), nil
	})
}
