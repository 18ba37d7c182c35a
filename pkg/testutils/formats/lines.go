package formats

import (
	"bytes"
	"encoding/json"
)

// Lines returns JSON lines as one list, for RequireWhole.
func Lines(text []byte) json.RawMessage {
	items := bytes.ReplaceAll(bytes.TrimSpace(text), []byte("\n"), []byte(","))
	return json.RawMessage("[" + string(items) + "]")
}
