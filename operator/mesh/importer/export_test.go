package importer

import (
	"context"
	"os"
	"testing"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

// Limits are those of RunQuickly.
type Limits struct {
	Grace     time.Duration
	LabelSets int
}

// RunQuickly is Run with short times.
func RunQuickly(ctx context.Context, c Config, l Limits, dial utilnet.DialFunc) {
	run(ctx, settings{
		Config:       c,
		tick:         50 * time.Millisecond,
		checkEvery:   200 * time.Millisecond,
		contactEvery: 200 * time.Millisecond,
		staleAfter:   time.Second,
		grace:        l.Grace,
		maxLabelSets: l.LabelSets,
		dial:         dial,
	})
}
