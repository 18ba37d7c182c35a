package files

import (
	"testing"

	"github.com/weirnet/weir/internal/service/speaker/plan"
	"github.com/weirnet/weir/internal/stored/formats"
)

func TestReleasedFilesOfAnOutdatedGatewayOpenWhole(t *testing.T) {
	formats.EachWith(t, "egress/run/speaker/"+PlanFile, func(t *testing.T, f formats.Fixture) {
		f = f.Sub("egress")
		requireWhole[Served](t, f, ServedFile)
		requireWhole[Status](t, f, StatusFile)
		requireWhole[plan.Plan](t, f, PlanFile)
	})
}
