package endpoint

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// RecordVersion is written into every record. The agent does not start over a record with a
// newer version. New fields do not need a new version.
const RecordVersion = 1

const (
	recordName = "endpoint.json"
	recordTemp = recordName + atomicfile.TempSuffix
)

// Record is the part of an endpoint that outlives the agent, in
// <state>/endpoints/<id>/endpoint.json. Unknown fields are kept when the agent writes the
// record again.
type Record struct {
	Version  int  `json:"version"`
	Deleting bool `json:"deleting,omitempty"`
	Spec
	Wish

	extra recordExtra
	made  bool // from the kernel, not read from disk
}

// recordFile is the form of a record in the file: one flat object. It has the fields
// whose form in JSON differs from that in Record.
type recordFile struct {
	Record
	Pod
	Labels     []string    `json:"labels,omitempty"`
	InfoLabels []string    `json:"information-labels,omitempty"`
	NamedPorts []namedPort `json:"named-ports,omitempty"`
}

type namedPort struct {
	Name     string      `json:"name"`
	Protocol types.Proto `json:"protocol"`
	Port     uint16      `json:"port"`
}

// MadeRecord marks a record as made from the kernel, for an endpoint that has no usable
// record.
func MadeRecord(rec Record) Record {
	rec.Version, rec.made = RecordVersion, true
	return rec
}

// Made reports whether the record was made from the kernel.
func (rec *Record) Made() bool { return rec.made }

// recordExtra holds the fields of a record that this agent does not know.
type recordExtra map[string]json.RawMessage

func recordOf(r *Row, extra recordExtra) Record {
	return Record{Version: RecordVersion, Deleting: !r.State.Alive(), Spec: r.Spec, Wish: r.Wish, extra: extra}
}

func (rec *Record) row() Row { return Row{Spec: rec.Spec, Wish: rec.Wish} }

// recordDiffers reports whether the record must be written after the change from old to
// new.
func recordDiffers(old, new *Row) bool {
	if old == new || new.State == regeneration.StateDisconnected {
		return false
	}
	if old.State.Alive() != new.State.Alive() || old.Settings != new.Settings || !reflect.DeepEqual(&old.Spec, &new.Spec) {
		return true
	}
	// A new endpoint's first labels are written with its identity, which follows at once. If
	// the agent dies between the two, the next one reads the Pod object again.
	if !new.Restored && new.PodSeen && len(old.Labels) == 0 && new.Identity == 0 {
		return false
	}
	return !reflect.DeepEqual(&old.Wish, &new.Wish)
}

// writeRecord replaces the endpoint's record: a reader sees the old or the new
// one. It is written without fsync, because a power cut also ends the endpoint.
func writeRecord(stateDir string, rec Record) error {
	b, err := marshalRecord(rec)
	if err != nil {
		return fmt.Errorf("writing the record of endpoint %d: %w", rec.ID, err)
	}
	dir := recordDir(stateDir, rec.ID)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("writing the record of endpoint %d: %w; check the state directory", rec.ID, err)
	}
	if err := atomicfile.Write(filepath.Join(dir, recordName), b, 0o640); err != nil {
		return fmt.Errorf("writing the record of endpoint %d: %w; check the state directory", rec.ID, err)
	}
	return nil
}

// marshalRecord writes the known fields over the unknown ones.
func marshalRecord(rec Record) ([]byte, error) {
	f := recordFile{Record: rec, Pod: rec.Pod, Labels: rec.Labels.Strings(), InfoLabels: rec.InfoLabels.Strings()}
	for name, port := range rec.NamedPorts {
		f.NamedPorts = append(f.NamedPorts, namedPort{name.Name, name.Proto, port})
	}
	slices.SortFunc(f.NamedPorts, func(a, b namedPort) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Protocol, b.Protocol))
	})
	b, err := json.Marshal(f)
	if err != nil || len(rec.extra) == 0 {
		return b, err
	}
	all := map[string]json.RawMessage{}
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	for k, v := range rec.extra {
		if _, known := all[k]; !known {
			all[k] = v
		}
	}
	return json.Marshal(all)
}

// recordFields are the names of all known fields.
var recordFields = func() map[string]bool {
	known := map[string]bool{}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[recordFile]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			known[name] = true
		}
	}
	return known
}()

func parseRecord(b []byte, number uint16) (Record, error) {
	var f recordFile
	if err := json.Unmarshal(b, &f); err != nil {
		return Record{}, err
	}
	rec := f.Record
	if rec.Version == 0 && atomicfile.Unversioned(b, "created") {
		rec.Version = 1
	}
	switch {
	case rec.Version < 1:
		return rec, errors.New("the record has no version")
	case rec.ID != number:
		return rec, fmt.Errorf("the record belongs to endpoint %d", rec.ID)
	}
	rec.Pod = f.Pod
	var err error
	if rec.Labels, err = labels.ParseArray(f.Labels...); err != nil {
		return rec, err
	}
	if rec.InfoLabels, err = labels.ParseArray(f.InfoLabels...); err != nil {
		return rec, err
	}
	for _, p := range f.NamedPorts {
		if rec.NamedPorts == nil {
			rec.NamedPorts = policytypes.NamedPorts{}
		}
		rec.NamedPorts[policytypes.NamedPort{Name: p.Name, Proto: p.Protocol}] = p.Port
	}
	all := recordExtra{}
	if err := json.Unmarshal(b, &all); err != nil {
		return rec, err
	}
	maps.DeleteFunc(all, func(k string, _ json.RawMessage) bool { return recordFields[k] })
	rec.extra = all
	return rec, nil
}

// ReadAll reads every record under the endpoints' state directory, by number. It removes
// the remains of interrupted writes, and the records of another boot, whose links are
// gone. A record that cannot be used is set aside in its directory and returned in bad. A
// missing directory means that there are no endpoints.
func ReadAll(stateDir, bootID string) (recs []Record, bad []*atomicfile.Damage, err error) {
	if err := atomicfile.Dir(stateDir, 0o750); err != nil {
		return nil, nil, fmt.Errorf("reading the records of endpoints: %w", err)
	}
	dirs, err := os.ReadDir(stateDir)
	if err != nil {
		return nil, nil, fmt.Errorf("reading the records of endpoints: %w", err)
	}
	for _, d := range dirs {
		number, err := id.ParseNumber(d.Name())
		if err != nil {
			continue // not ours
		}
		dir := filepath.Join(stateDir, d.Name())
		if err := atomicfile.Dir(dir, 0o750); err != nil { // a file in its place
			return nil, nil, fmt.Errorf("reading the record of endpoint %d: %w", number, err)
		}
		var rec Record
		damage := atomicfile.Load(filepath.Join(dir, recordName), func(b []byte) (err error) {
			rec, err = parseRecord(b, number)
			return err
		})
		switch {
		case damage != nil:
			bad = append(bad, damage)
		case rec.Version == 0:
			os.Remove(dir) // the agent was killed before it wrote the first record; fails if the directory is not empty
		case rec.BootID != "" && rec.BootID != bootID:
			if err := removeRecord(stateDir, number); err != nil {
				return nil, nil, err
			}
		default:
			recs = append(recs, rec)
		}
	}
	slices.SortFunc(recs, func(a, b Record) int { return int(a.ID) - int(b.ID) })
	return recs, bad, nil
}

// SetRecordAside renames a readable record that must not be used.
func SetRecordAside(stateDir string, number uint16, why error) *atomicfile.Damage {
	aside, err := atomicfile.SetAside(filepath.Join(recordDir(stateDir, number), recordName))
	return &atomicfile.Damage{Aside: aside, Err: errors.Join(why, err)}
}

func recordDir(stateDir string, number uint16) string {
	return filepath.Join(stateDir, strconv.Itoa(int(number)))
}

// removeRecord removes the record and its directory. Records that were set aside stay.
func removeRecord(stateDir string, number uint16) error {
	dir := recordDir(stateDir, number)
	for _, name := range []string{recordName, recordTemp} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("removing the record of endpoint %d: %w", number, err)
		}
	}
	os.Remove(dir) // fails while records that were set aside are in it
	return nil
}
