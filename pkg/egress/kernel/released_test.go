package kernel

import (
	"encoding/json"
	"testing"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedFormerSettingsOpenWhole(t *testing.T) {
	const name = "egress/run/state/egress-sysctls.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var released struct{ Changes json.RawMessage }
		f.Decode(name, &released)
		formats.RequireWhole(t, released.Changes, NewWriter(f.Path("egress/run/state")).settings.List())
	})
}
