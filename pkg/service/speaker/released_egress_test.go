package speaker

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedFilesOfAnOutdatedGatewayOpenWhole(t *testing.T) {
	formats.EachWith(t, "egress/run/speaker/"+PlanFile, func(t *testing.T, f formats.Fixture) {
		f = f.Sub("egress")
		requireWhole[Served](t, f, ServedFile)
		requireWhole[Status](t, f, StatusFile)
		requireWhole[Plan](t, f, PlanFile)
	})
}
