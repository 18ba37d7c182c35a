package copies

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An agent has written the sample, which never changes.
func TestACopyOfVersion1OpensWhole(t *testing.T) {
	text, err := os.ReadFile("testdata/version-1.json")
	require.NoError(t, err)
	var object Object
	require.NoError(t, json.Unmarshal(text, &object))

	record, err := object.AsDeparted(time.Now())
	require.NoError(t, err)
	assert.Len(t, record.Rows(), 61)
	assert.Len(t, record.Nodes[0].Watched, 2)
	assert.NotZero(t, record.Nodes[0].Joined)

	again, err := json.Marshal(object)
	require.NoError(t, err)
	assert.JSONEq(t, string(text), string(again))
}
