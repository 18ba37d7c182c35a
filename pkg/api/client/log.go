package client

import (
	"context"
	"net/http"

	"github.com/weirnet/weir/api/v1/gen"
)

// Settings returns all settings in force, as text by name.
func (c *Client) Settings(ctx context.Context) (map[string]string, error) {
	v, _, err := call[map[string]string](ctx, c, "get the settings", func(ctx context.Context) (*http.Response, error) { return c.api.GetSettings(ctx) })
	return v, err
}

// ChangeSettings changes settings of the running agent; they outlive its restarts.
func (c *Client) ChangeSettings(ctx context.Context, values map[string]string) error {
	_, _, err := call[struct{}](ctx, c, "change the settings", func(ctx context.Context) (*http.Response, error) { return c.api.PatchConfig(ctx, values) })
	return err
}

// Log returns the levels and the newest lines of the agent's log.
func (c *Client) Log(ctx context.Context) (gen.AgentLog, error) {
	v, _, err := call[gen.AgentLog](ctx, c, "get the log", func(ctx context.Context) (*http.Response, error) { return c.api.GetLog(ctx) })
	return v, err
}

// SetLogLevels applies a list such as "info,policy=debug" until the agent restarts.
func (c *Client) SetLogLevels(ctx context.Context, levels string) error {
	_, _, err := call[struct{}](ctx, c, "set the log levels", func(ctx context.Context) (*http.Response, error) {
		return c.api.PatchLog(ctx, &gen.PatchLogParams{Levels: levels})
	})
	return err
}
