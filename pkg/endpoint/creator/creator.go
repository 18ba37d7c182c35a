package creator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
)

// registry is endpointmanager.
type registry interface {
	Create(ctx context.Context, spec endpoint.Spec) (e *endpoint.Endpoint, created bool, err error)
	Delete(ctx context.Context, e *endpoint.Endpoint, reason string) error
}

// labeller is endpoint/metadata.
type labeller interface {
	Attach(ctx context.Context, e *endpoint.Endpoint) error
	// PodNamespace returns the namespace of a pod, from the namespace (maybe empty) and
	// the labels that the runtime gives.
	PodNamespace(given string, labels map[string]string) string
}

// publisher is sharing.
type publisher interface {
	AwaitPublished(ctx context.Context, row func() *endpoint.Row) error
}

// cleanupTimeout bounds how long a failed creation cleans up after itself.
const cleanupTimeout = 30 * time.Second

// Creator makes endpoints. It has no state of its own.
type Creator struct {
	log      *slog.Logger
	registry registry
	metadata labeller
	store    publisher // nil: there is no shared store
}

// New returns a Creator.
func New(log *slog.Logger, r registry, m labeller) *Creator {
	return &Creator{log: log, registry: r, metadata: m}
}

// SetPublisher makes a request with Wait also wait for the shared store. Call it before Create.
func (c *Creator) SetPublisher(p publisher) { c.store = p }

// Create makes the endpoint of a request, or returns the one that the same
// request made before, with created false. With Wait it returns when the
// endpoint is ready. Errors: that of Validate; endpointmanager.DuplicateError; the
// context's, with the last station passed and the next one; or endpoint.ErrNotAlive, if
// the endpoint was deleted meanwhile. After an error nothing is left of a new endpoint;
// an endpoint that existed before is not touched.
func (c *Creator) Create(ctx context.Context, req Request) (e *endpoint.Endpoint, created bool, err error) {
	if err := req.Validate(); err != nil {
		return nil, false, err
	}
	spec := req.spec()
	spec.Pod.Namespace = c.metadata.PodNamespace(req.PodNamespace, req.Labels)
	e, created, err = c.registry.Create(ctx, spec)
	if err != nil {
		return nil, false, err
	}
	if created {
		err = c.metadata.Attach(ctx, e)
	}
	if err == nil && req.Wait {
		err = e.WaitReady(ctx)
	}
	if err == nil && req.Wait && c.store != nil {
		err = c.store.AwaitPublished(ctx, e.Row)
	}
	if err == nil {
		return e, created, nil
	}
	if !created {
		return nil, false, err
	}
	return nil, false, c.undo(ctx, e, err)
}

// undo deletes a half-made endpoint, even if the time of the request is over.
func (c *Creator) undo(ctx context.Context, e *endpoint.Endpoint, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	c.log.Warn("Endpoint not created; undoing its steps", endpoint.LogEndpointID, e.ID, endpoint.LogError, cause)
	if err := c.registry.Delete(ctx, e, "its creation failed: "+cause.Error()); err != nil {
		return errors.Join(cause, fmt.Errorf("cleaning up: %w", err))
	}
	return cause
}
