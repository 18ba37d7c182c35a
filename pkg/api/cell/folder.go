package cell

import (
	"context"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/endpoint/metadata"
)

// podWaiter returns the function that runs before a pod gets its addresses.
func (c Config) podWaiter(m asked) func(context.Context, gen.PodRef) error {
	return func(ctx context.Context, pod gen.PodRef) error {
		if c.SourceDir != "" && pod.Namespace != "" {
			m.scanForPod(ctx, pod)
		}
		return m.awaitPod(ctx, pod)
	}
}

// scanForPod reads the folder at once if a pod has no object yet. The watch reads a new file only
// after a pause, and the lease would miss the addresses in it.
func (m asked) scanForPod(ctx context.Context, pod gen.PodRef) {
	p, _, ok := m.Tables.Pod(m.Tables.DB.ReadTxn(), pod.Namespace, pod.Name)
	if ok && !p.Ended() && mayBeSameUID(p.UID, pod.UID) {
		return
	}

	ctx, done := context.WithTimeout(ctx, metadata.Patience)
	m.Start.Go("reading the folder for a new pod", func(context.Context) error {
		defer done()
		_ = m.Source.Scan() // the watch repeats and reports a failed scan
		return nil
	})
	<-ctx.Done()
}

// mayBeSameUID reports whether two UIDs may be those of one object. An empty UID stands for any.
func mayBeSameUID(a, b string) bool { return a == b || a == "" || b == "" }
