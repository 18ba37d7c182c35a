package client

import (
	"context"
	"net/http"

	"github.com/weirnet/weir/api/v1/gen"
)

// Services lists the Services by namespace and name.
func (c *Client) Services(ctx context.Context) ([]gen.Service, error) {
	v, _, err := call[[]gen.Service](ctx, c, "list the Services", func(ctx context.Context) (*http.Response, error) { return c.api.ListServices(ctx) })
	return v, err
}

// Service returns one Service. The error for an unknown one has the code not-found.
func (c *Client) Service(ctx context.Context, namespace, name string) (gen.Service, error) {
	v, _, err := call[gen.Service](ctx, c, "get the Service", func(ctx context.Context) (*http.Response, error) { return c.api.GetService(ctx, namespace, name) })
	return v, err
}
