package writer

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAnAgentLooksForInheritedDenialsOnlyAfterADeparture(t *testing.T) {
	var nodes []string
	for i := range 301 {
		nodes = append(nodes, fmt.Sprint("n", i))
	}
	heir := &Heir{Nodes: func() []string { return nodes }}

	now := time.Now()
	readsInAnHour := func() (reads int) {
		for range time.Hour / tick {
			now = now.Add(tick)
			if heir.isDue(now) {
				reads++
			}
		}
		return reads
	}
	assert.Zero(t, readsInAnHour())

	nodes = nodes[1:]
	assert.Equal(t, 6, readsInAnHour(), "one a minute for 300 nodes, from the departure to five minutes later")
	assert.Zero(t, readsInAnHour())
}
