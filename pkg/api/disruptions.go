package api

import (
	"context"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
)

// ListDisruptions lists the open connections that enforcement or an uninstall would end.
func (h *Handlers) ListDisruptions(ctx context.Context, _ gen.ListDisruptionsRequestObject) (gen.ListDisruptionsResponseObject, error) {
	if h.src.Disruptions == nil {
		return nil, v1.Errorf(v1.CodeInvalid, "weir monitor shows what the policies of audited pods would deny",
			"the agent does not run in chained mode")
	}
	all, err := h.src.Disruptions(ctx)
	return gen.ListDisruptions200JSONResponse(all), err
}
