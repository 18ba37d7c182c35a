package client

import (
	"context"
	"errors"
	"time"

	"github.com/weirnet/weir/pkg/util/wait"
)

// Times of WaitReady.
const (
	readyTimeout = 30 * time.Second
	readyPoll    = 20 * time.Millisecond
)

// WaitReady waits until the agent behind a socket accepts CNI requests, for at most 30
// seconds. It returns the error of the last attempt.
func WaitReady(ctx context.Context, socket, software string) error {
	c := New(socket, software, WithTimeout(2*time.Second))
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for begun := time.Now(); ; {
		s, err := c.Status(ctx)
		if err == nil && s.Ready {
			return nil
		}
		if err == nil {
			err = errors.New(s.Summary)
		}
		if !wait.Sleep(ctx, max(readyPoll, time.Since(begun)/10)) { // each answer costs a starting agent time
			return err
		}
	}
}
