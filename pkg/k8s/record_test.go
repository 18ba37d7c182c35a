package k8s

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNoWriteThatWasDueChangesTheStoredRecord(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		for _, name := range []string{"b", "c"} { // the second one falls into the pause after a write
			f.mu.Lock()
			f.version++
			_, _ = fmt.Fprint(f.watches[policies], eventText(policies, "ADDED", f.object(name)))
			f.mu.Unlock()
			pass(time.Millisecond)
		}

		stored := f.m.StoredRecord()
		pass(2 * recordPause)
		require.Equal(t, stored, f.m.StoredRecord())
	})
}
