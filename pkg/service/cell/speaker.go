package cell

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/announce"
)

func (c Config) newSpeaker() *announce.Speaker { return announce.NewSpeaker(c.SpeakerDir, c.Pools) }

func informSpeaker(ctx context.Context, m struct {
	cell.In
	Speaker  *announce.Speaker
	Warnings *health.Registry
}) error {
	if m.Speaker != nil {
		m.Speaker.Run(ctx, m.Warnings)
	}
	return nil
}
