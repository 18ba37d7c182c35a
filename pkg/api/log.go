package api

import (
	"context"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
)

// GetLog returns the levels and the newest lines of the log.
func (h *Handlers) GetLog(context.Context, gen.GetLogRequestObject) (gen.GetLogResponseObject, error) {
	if h.src.Log == nil {
		return nil, notReady("log")
	}
	return gen.GetLog200JSONResponse{Levels: h.src.Log.Levels(), Lines: orEmpty(h.src.Log.Lines())}, nil
}

// PatchLog changes levels of the log.
func (h *Handlers) PatchLog(_ context.Context, q gen.PatchLogRequestObject) (gen.PatchLogResponseObject, error) {
	if h.src.Log == nil {
		return nil, notReady("log")
	}
	if err := h.src.Log.SetLevels(q.Params.Levels); err != nil {
		return nil, v1.NewError(v1.CodeInvalid, err, "write a list such as info,policy=debug")
	}
	return gen.PatchLog204Response{}, nil
}
