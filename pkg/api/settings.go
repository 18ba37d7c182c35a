package api

import (
	"context"
	"errors"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/util/settings"
)

// GetSettings returns all settings in force.
func (h *Handlers) GetSettings(context.Context, gen.GetSettingsRequestObject) (gen.GetSettingsResponseObject, error) {
	if h.src.Settings == nil {
		return nil, notReady("settings")
	}
	return gen.GetSettings200JSONResponse(h.src.Settings.All()), nil
}

// PatchConfig changes settings of the running agent.
func (h *Handlers) PatchConfig(_ context.Context, q gen.PatchConfigRequestObject) (gen.PatchConfigResponseObject, error) {
	if h.src.Settings == nil {
		return nil, notReady("settings")
	}
	err := h.src.Settings.Change(*q.Body)
	if errors.Is(err, settings.ErrRefused) {
		err = v1.NewError(v1.CodeInvalid, err, "weir config list shows the settings")
	}
	return gen.PatchConfig204Response{}, err
}
