package cmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/service/lbconfig"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	probeEvery = 10 * time.Second
	probeTime  = 10 * time.Second
	probeRetry = 2 * time.Second // after a failure
)

// contact probes the API server, because a watch whose packets are dropped only looks quiet.
// It is safe for concurrent use.
type contact struct {
	wake chan struct{}

	mu       sync.Mutex
	err      error     // of the last probe
	answered time.Time // when the last probe began that got an answer
	doubted  time.Time
}

func keepContact(ctx context.Context, group *sync.WaitGroup, client *k8s.Client) *contact {
	c := &contact{wake: make(chan struct{}, 1)}
	group.Go(func() {
		for ctx.Err() == nil {
			begin := time.Now()
			err := probe(ctx, client)

			pause := probeRetry
			c.mu.Lock()
			c.err = err
			if err == nil {
				c.answered = begin
				pause = probeEvery
			}
			c.mu.Unlock()

			select {
			case <-ctx.Done():
			case <-c.wake:
			case <-time.After(pause):
			}
		}
	})
	return c
}

// probe asks for an empty list. That needs no further right, but the server must ask its store.
func probe(ctx context.Context, client *k8s.Client) error {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()

	_, err := k8s.At[lbconfig.Service](client, "/api/v1/namespaces/kube-system/services").Selected("weir.net/probe").List(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("the API server gave no answer within %s", probeTime)
	}
	return err
}

func (c *contact) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// doubt probes at once. The contact is unconfirmed until that probe or a later one gets an answer.
func (c *contact) doubt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doubted = time.Now()
	wait.Signal(c.wake)
}

func (c *contact) confirmed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.answered.After(c.doubted)
}
