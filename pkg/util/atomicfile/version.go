package atomicfile

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// CheckVersion returns an error that names the file if its version is greater than known.
// Damage is no error here: the reader of the format deals with it.
func CheckVersion(path string, text []byte, known int) error {
	if bytes.HasPrefix(text, []byte("[")) { // a list has no version, and may be very long
		return nil
	}

	var head struct {
		Version int `json:"version"`
	}
	if json.NewDecoder(bytes.NewReader(text)).Decode(&head) != nil || head.Version <= known {
		return nil
	}
	return fmt.Errorf("%s was written by another release in the newer format version %d; this one reads up to version %d", path, head.Version, known)
}

// Unversioned reports whether a text is a JSON object that has the member and no version.
// The member tells a file of version 1 from damage such as "{}" or "null".
func Unversioned(text []byte, member string) bool {
	var members map[string]json.RawMessage
	return json.Unmarshal(text, &members) == nil && members["version"] == nil && members[member] != nil
}
