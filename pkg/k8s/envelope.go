package k8s

import (
	"encoding/json"
	"fmt"
)

// decodeEnvelope reads a list or an event. into has a pointer for each wanted field, and item,
// unless it is nil, gets each of the items.
//
// Each object is decoded on its own. The server accepts objects that are nested as deeply as
// package json allows, and such an object must not make its whole list unreadable.
func decodeEnvelope(d *json.Decoder, into fields, item func([]byte) error) error {
	return eachElement(d, '{', func() error {
		key, err := d.Token()
		switch name, _ := key.(string); {
		case err != nil:
			return err
		case into[name] != nil:
			return d.Decode(into[name])
		case name != "items" || item == nil:
			return d.Decode(new(json.RawMessage))
		}
		return eachElement(d, '[', func() error {
			var object json.RawMessage
			if err := d.Decode(&object); err != nil {
				return err
			}
			return item(object)
		})
	})
}

// eachElement calls read for each element of the next object or array. A null has none.
func eachElement(d *json.Decoder, opening json.Delim, read func() error) error {
	if first, err := d.Token(); err != nil || first == nil {
		return err
	} else if first != opening {
		return fmt.Errorf("the answer has %v instead of %v", first, opening)
	}
	for d.More() {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}
