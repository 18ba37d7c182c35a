// Command traffic is the program of the clients of "make day". Each argument is a flow, "KIND SERVICE NUMBER"; see kinds.
// The results go to /results/POD.jsonl, where they outlive the pod; RESULTS names another folder.
// The program ends when all its flows have ended.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"sync"
	"time"
)

// timeout limits each attempt. It must be enough for an overloaded machine.
const timeout = 15 * time.Second

// result is a line of the file: the successes since the last line, and at most one failure.
type result struct {
	Flow       string
	Good, Slow int       `json:",omitzero"`
	Error      string    `json:",omitzero"`
	Begin, End time.Time `json:",omitzero"`
}

type flow struct {
	service string
	number  int

	mu      sync.Mutex
	out     *json.Encoder
	pending result
	flushed time.Time
}

func main() {
	folder := cmp.Or(os.Getenv("RESULTS"), "/results")
	file, err := os.OpenFile(folder+"/"+os.Getenv("HOSTNAME")+".jsonl", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		log.Fatal(err)
	}

	var flows sync.WaitGroup
	for _, arg := range os.Args[1:] {
		var kind string
		f := &flow{out: json.NewEncoder(file)}
		if _, err := fmt.Sscan(arg, &kind, &f.service, &f.number); err != nil || kinds[kind] == nil {
			log.Fatalf("%q is no flow; write KIND SERVICE NUMBER, with a kind of kinds.go", arg)
		}

		f.pending.Flow = fmt.Sprintf("%s: %s %s", os.Getenv("WORKLOAD"), kind, f.service)
		f.flush() // so that a flow without any result is noticed
		flows.Go(func() {
			kinds[kind](f)
			f.flush()
		})
	}
	flows.Wait()
}

func (f *flow) flush() {
	if err := f.out.Encode(f.pending); err != nil {
		log.Fatal(err)
	}
	f.pending = result{Flow: f.pending.Flow}
	f.flushed = time.Now()
}

// record counts an attempt that has just ended.
func (f *flow) record(begin time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if err != nil {
		f.pending.Error = err.Error()
		f.pending.Begin, f.pending.End = begin, time.Now()
	} else {
		f.pending.Good++
		if time.Since(begin) >= time.Second {
			f.pending.Slow++
		}
	}

	if err != nil || time.Since(f.flushed) >= time.Second {
		f.flush()
	}
}

// repeat starts f.number attempts a second, in batches, which saves wake-ups. At most as many run at once, so an
// overloaded machine gets a lower rate instead of failures.
func (f *flow) repeat(attempt func(n int) error) {
	begin := time.Now()
	started := 0
	running := make(chan struct{}, f.number)

	for range time.Tick(50 * time.Millisecond) {
		due := int(time.Since(begin).Seconds() * float64(f.number))
		for n := max(started, due-f.number); n < due; n++ { // after a stall, it catches up on one second at most
			running <- struct{}{}
			go func() {
				f.record(time.Now(), attempt(n))
				<-running
			}()
		}
		started = due
	}
}

// retry calls open until it succeeds, and records the failures.
func retry[T any](f *flow, open func() (T, error)) T {
	for ; ; time.Sleep(time.Second) {
		begin := time.Now()
		value, err := open()
		if err == nil {
			return value
		}
		f.record(begin, err)
	}
}
