package api

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpointmanager"
)

// copyByName copies every field of from to the field of to with the same name in JSON.
// The other fields of to keep their values. A setting has the same name in the API and in
// endpoint.Settings, so a new setting needs no change here.
func copyByName(from, to any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}

// Change puts the given settings into force and keeps the others.
func (a *Endpoints) Change(ctx context.Context, ref id.Ref, s gen.EndpointSettings) (gen.Endpoint, bool, error) {
	if err := copyByName(s, &endpoint.Settings{}); err != nil {
		return gen.Endpoint{}, true, v1.Errorf(v1.CodeInvalid, "correct the field and send the request again", "settings: %w", err)
	}
	if s.Audit != nil && a.FixedAudit {
		const next = "change the namespace's label weir.dev/enforce, chained-mode or chained-enforce-namespaces, or free one pod with weir endpoint enforcement ID never"
		return gen.Endpoint{}, true, v1.Errorf(v1.CodeInvalid, next, "in chained mode, pods are audited by namespace")
	}
	e, err := a.Manager.Lookup(ref)
	switch {
	case errors.Is(err, endpointmanager.ErrNotFound):
		return gen.Endpoint{}, false, nil
	case err == nil:
		err = e.Change(ctx, func(now *endpoint.Settings) { _ = copyByName(s, now) }) // the same copy succeeded above
	}
	if err == nil && s.Network != "" {
		err = a.Manager.NoteNetwork(e, s.Network)
	}
	if err != nil {
		return gen.Endpoint{}, true, createError(err)
	}
	return a.model(e), true, nil
}
