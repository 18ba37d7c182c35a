package hostpolicy

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// FileName is the name of the record in the data directory.
const FileName = "host-policy.json"

// record holds what must outlive a reboot.
type record struct {
	Labels    map[string]string `json:"labels"`             // of the Node object; nil: there never was one
	GraceEnds time.Time         `json:"graceEnds,omitzero"` // zero: no policy has selected the node yet
	GraceOver bool              `json:"graceOver"`          // whatever the clock says later
}

// load reads the record. A shorter grace than that of the last agent counts from now. A node that
// enforces already gets no grace, whatever the record says.
func (e *Enforcer) load() {
	if damage := atomicfile.Load(e.file(), func(data []byte) error { return json.Unmarshal(data, &e.saved) }); damage != nil {
		e.Log.Warn("The record of host policy is lost, so there is no grace", "error", damage)
		e.saved, e.record.GraceOver = record{}, true
	} else {
		e.record = e.saved
	}
	e.record.GraceOver = e.record.GraceOver || e.flags.On && !e.flags.Audit
	if latest := time.Now().Add(e.Grace); !e.record.GraceOver && e.record.GraceEnds.After(latest) {
		e.record.GraceEnds = latest
	}
	_ = e.save() // a damaged file is gone now; the first update tries again and warns
}

// save writes the record if it has changed.
func (e *Enforcer) save() error {
	if reflect.DeepEqual(e.record, e.saved) {
		return nil
	}
	data, err := json.Marshal(e.record)
	if err == nil {
		err = atomicfile.WriteSync(e.file(), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("keep the node's labels and the end of the grace: %w", err)
	}
	e.saved = e.record
	return nil
}

func (e *Enforcer) file() string { return filepath.Join(e.DataDir, FileName) }

// inGrace starts the grace at its first call, and reports whether it lasts.
func (r *record) inGrace(now time.Time, grace time.Duration) bool {
	if r.GraceEnds.IsZero() {
		r.GraceEnds = now.Add(grace)
	}
	r.GraceOver = r.GraceOver || !now.Before(r.GraceEnds)
	return !r.GraceOver
}
