package cache

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// formatVersion of the checkpoint.
const formatVersion = 1

// fields are the members of a JSON object that this version does not know.
type fields map[string]json.RawMessage

// checkpoint is the file. It starts with one JSON object that has all numbers of the time
// when the file was written as a whole. After it comes a line for each newer number.
//
// There is one writer at a time. A caller that has waited for the writer either finds its
// entry on disk already, or writes the entries of all waiting callers.
type checkpoint struct {
	path    string
	spare   string // stands in for path while that cannot be written; empty: none
	log     *slog.Logger
	turn    chan struct{} // whoever takes its value may use the fields below
	flushed uint64        // generation that is on disk
	added   int           // lines that were added since the file was written as a whole; negative: the next write must write all
	extra   fields        // unknown members of the file's JSON object
	write   func(path string, data []byte) error
	add     func(path string, data []byte) error
}

// fewLines is how many lines may always be added before the file is written as a whole
// again. If there are more numbers than that, as many lines as numbers may be added.
const fewLines = 1000

// replace writes the file. The agent's lock on the state directory rules out a
// second writer.
func replace(path string, data []byte) error { return atomicfile.WriteSync(path, data, 0o600) }

func newCheckpoint(path string, log *slog.Logger) *checkpoint {
	f := &checkpoint{path: path, log: log, turn: make(chan struct{}, 1), added: -1, write: replace, add: atomicfile.AppendSync}
	f.turn <- struct{}{}
	return f
}

// record is one identity in the file.
type record struct {
	ID     identity.NumericIdentity
	Labels string // LabelArray.Key
	extra  fields
}

// contents is the content for the file.
type contents struct {
	next    map[string]identity.NumericIdentity // by name of the scope
	records []record
}

// contents copies the state for the file. It has all entries up to the returned
// generation.
func (n *numbers) contents() (contents, uint64) {
	n.mu.Lock()
	next := map[string]identity.NumericIdentity{}
	for scope, space := range n.spaces {
		next[scope.String()] = space.next
	}
	all, generation := slices.AppendSeq(make([]*number, 0, len(n.byID)), maps.Values(n.byID)), n.generation
	if n.shared != nil { // a set that moves has two numbers
		all = slices.DeleteFunc(all, func(t *number) bool { return n.bySet.get(t.array) != t })
	}
	n.fresh = nil
	n.mu.Unlock()
	slices.SortFunc(all, func(a, b *number) int { return cmp.Compare(a.id, b.id) })
	return contents{next, recordsOf(all)}, generation
}

// news returns the numbers that are new since the last call, up to the returned generation,
// and the count of all numbers.
func (n *numbers) news() (born []*number, all int, generation uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	born = slices.DeleteFunc(n.fresh, func(t *number) bool { return n.byID[t.id] != t })
	n.fresh = nil
	return born, len(n.byID), n.generation
}

// recordsOf needs no lock, because it reads only fields that never change.
func recordsOf(ts []*number) []record {
	out := make([]record, len(ts))
	for i, t := range ts {
		out[i] = record{t.id, t.array.Key(), t.extra}
	}
	return out
}

// flush returns when the file on disk has every number up to a generation. If whole is true,
// it writes the file as a whole, without the removed numbers.
func (f *checkpoint) flush(ctx context.Context, generation uint64, whole bool, n *numbers) error {
	select {
	case <-f.turn:
		defer func() { f.turn <- struct{}{} }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if f.flushed >= generation && !whole {
		return nil
	}
	if f.added >= 0 && !whole {
		born, all, at := n.news()
		if f.added+len(born) <= max(fewLines, all) {
			err := f.add(f.path, lines(recordsOf(born)))
			if err == nil {
				f.added, f.flushed = f.added+len(born), at
				return nil
			}
			f.log.Debug("Cannot append to the checkpoint of identities, so it is written as a whole", "file", f.path, "error", err)
		}
	}
	f.added = -1
	s, at := n.contents()
	data, err := encode(s, f.extra)
	if err != nil {
		return fmt.Errorf("encode %s: %w", f.path, err)
	}
	err = f.write(f.path, data)
	if err == nil {
		err = f.dropSpare()
	}
	switch {
	case err == nil:
		f.added = 0
	case f.spare == "" || f.write(f.spare, data) != nil:
		return fmt.Errorf("write %s: %w; free space or repair the state directory", f.path, err)
	}
	f.flushed = at
	return nil
}

// dropSpare removes the spare file, which the next agent would prefer.
func (f *checkpoint) dropSpare() error {
	if !f.hasSpare() {
		return nil
	}
	return os.Remove(f.spare)
}

func (f *checkpoint) hasSpare() bool {
	_, err := os.Lstat(f.spare)
	return err == nil
}

// lines returns the text that adds records to the file. The line break comes before each
// record, because the file does not end with one.
func lines(rs []record) (out []byte) {
	for _, r := range rs {
		out = r.append(append(out, '\n'))
	}
	return out
}

func encode(s contents, extra fields) ([]byte, error) {
	all := fields{}
	for k, v := range extra {
		all[k] = v
	}
	for k, v := range map[string]any{"version": formatVersion, "next": s.next} {
		raw, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		all[k] = raw
	}
	out, err := json.Marshal(all)
	if err != nil {
		return nil, err
	}
	size := len(out) + 20 // encoded without package json and with one allocation, because there may be many records
	for i := range s.records {
		size += len(s.records[i].Labels) + 35
	}
	out = append(slices.Grow(out, size)[:len(out)-1], `,"identities":[`...)
	for i, r := range s.records {
		if i > 0 {
			out = append(out, ',')
		}
		out = r.append(out)
	}
	return append(out, "]}"...), nil
}

// append writes the known members and those of a newer writer.
func (r record) append(out []byte) []byte {
	out = strconv.AppendUint(append(out, `{"id":`...), uint64(r.ID), 10)
	out = append(out, `,"labels":`...)
	if plain(r.Labels) {
		out = append(append(append(out, '"'), r.Labels...), '"')
	} else {
		text, _ := json.Marshal(r.Labels) // cannot fail for a string
		out = append(out, text...)
	}
	if len(r.extra) == 0 { // sorting allocates even then
		return append(out, '}')
	}
	for _, k := range slices.Sorted(maps.Keys(r.extra)) {
		name, _ := json.Marshal(k)
		out = append(append(append(append(out, ','), name...), ':'), r.extra[k]...)
	}
	return append(out, '}')
}

// plain reports whether a text needs no escapes in JSON.
func plain(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// UnmarshalJSON keeps members that it does not know.
func (r *record) UnmarshalJSON(data []byte) error {
	var all fields
	if err := json.Unmarshal(data, &all); err != nil {
		return err
	}
	if err := errors.Join(all.take("id", &r.ID), all.take("labels", &r.Labels)); err != nil {
		return err
	}
	if len(all) > 0 {
		r.extra = all
	}
	return nil
}

// decode reads the JSON object at the start of the file, without the added lines.
func decode(data []byte) (s contents, extra fields, err error) {
	if err := json.Unmarshal(data, &extra); err != nil {
		return s, nil, err
	}
	version := 1 // if the file names none
	if extra["version"] != nil {
		if err := extra.take("version", &version); err != nil {
			return s, nil, err
		}
	}
	if version < 1 {
		return s, nil, fmt.Errorf("version %d is not known", version)
	}
	if err := errors.Join(extra.take("next", &s.next), extra.take("identities", &s.records)); err != nil {
		return s, nil, err
	}
	return s, extra, nil
}

// take decodes a member and removes it from the unknown ones.
func (f fields) take(name string, into any) error {
	raw, ok := f[name]
	if !ok {
		return fmt.Errorf("member %q is missing", name)
	}
	delete(f, name)
	if err := json.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("member %q: %w", name, err)
	}
	return nil
}

// restore reads the checkpoint into empty numbers. If there is none, it reads that of an
// older version.
func (n *numbers) restore(former string) {
	var damage *atomicfile.Damage
	if n.file.hasSpare() {
		damage = atomicfile.Load(n.file.spare, n.read)
		n.file.added = -1
	} else {
		damage = atomicfile.Load(n.file.path, n.read)
	}
	if damage == nil && n.file.extra == nil && former != "" {
		damage = atomicfile.Load(former, func(data []byte) error {
			if err := n.read(data); err != nil {
				return err
			}
			n.file.extra = fields{}
			if err := n.file.write(n.file.path, data); err != nil {
				n.file.added = -1
				return nil // the next write of the checkpoint says so
			}
			return os.Remove(former)
		})
	}
	if damage == nil {
		return
	}
	n.file.added = -1
	found := 0
	text, _ := os.ReadFile(damage.Path) // fails for a directory
	for _, m := range numbersInDamage.FindAllSubmatch(text, -1) {
		if id, err := strconv.ParseUint(string(m[1]), 10, 32); err == nil && n.byID[identity.NumericIdentity(id)] == nil {
			n.busy[identity.NumericIdentity(id)] = true
			found++
		}
	}
	n.log.Warn("The checkpoint of identities is damaged: label sets without a number known from elsewhere get new numbers, and the old numbers stay unused until the next restart",
		"error", damage, "numbers", found, "read", len(n.byID))
	if len(n.byID) == 0 {
		return
	}
	if err := n.syncAll(context.Background()); err != nil { // so that the readable part is on disk again
		n.log.Warn("The readable part of the damaged checkpoint of identities cannot be written", "error", err)
	}
}

// dropContradicted removes the entries of the checkpoint that give the number of an endpoint to other
// labels, and those for the endpoint's labels. The policies in the kernel agree with the endpoint. A set that
// only has another number stays, because it may be moving there.
func (n *numbers) dropContradicted(known identity.IdentityMap) {
	var wrong []*number
	for id, a := range known {
		if t := n.byID[id]; t != nil && !id.IsLocal() && !t.array.Equal(a) {
			n.log.Warn("The checkpoint of identities contradicts the record of an endpoint; the record counts", "identity", uint32(id), "file", n.file.path)
			wrong = append(wrong, t, n.bySet.get(a))
		}
	}
	for _, t := range wrong {
		if t != nil && n.byID[t.id] == t {
			delete(n.byID, t.id)
			n.bySet.remove(t.array)
			n.busy[t.id], n.file.added = true, -1
		}
	}
}

// read reads the records of a checkpoint. If an added line is damaged, read returns an
// error but takes all other lines.
func (n *numbers) read(data []byte) error {
	var whole json.RawMessage
	first := json.NewDecoder(bytes.NewReader(data))
	if err := first.Decode(&whole); err != nil {
		return err
	}
	s, extra, err := decode(whole)
	if err != nil {
		return err
	}
	n.file.extra, n.file.added = extra, 0
	for _, r := range s.records {
		n.restored(r)
	}
	for _, space := range n.spaces {
		if next := s.next[space.scope.String()]; space.holds(next) {
			space.next = next
		}
	}
	var errs []error
	for line := range bytes.SplitSeq(data[first.InputOffset():], []byte("\n")) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		var r record
		if err := json.Unmarshal(line, &r); err != nil {
			errs = append(errs, fmt.Errorf("an added line: %w", err))
			continue
		}
		a, _ := labels.ParseKey(r.Labels)                             // restored reports the error; no number has the empty set
		for _, old := range []*number{n.byID[r.ID], n.bySet.get(a)} { // a later line replaces earlier records of its number and of its labels
			if old != nil {
				delete(n.byID, old.id)
				n.bySet.remove(old.array)
			}
		}
		n.restored(r)
		if space := n.spaces[r.ID.Scope()]; space != nil && space.holds(r.ID) {
			space.next = space.after(r.ID)
		}
		n.file.added++
	}
	return errors.Join(errs...)
}

// restored reserves the number of a record in the checkpoint. If the record is not valid, the
// number stays unused.
func (n *numbers) restored(r record) {
	if err := n.hold(r); err != nil {
		n.busy[r.ID] = true
		n.log.Warn("An identity in the checkpoint is not valid; its labels get a new number, and the old number stays unused",
			"file", n.file.path, "identity", uint32(r.ID), "labels", r.Labels, "error", err)
	}
}

// hold reserves the number of a record for its label set, until somebody claims it.
func (n *numbers) hold(r record) error {
	a, err := labels.ParseKey(r.Labels)
	if err != nil {
		return err
	}
	scope, err := scopeOf(a)
	if err != nil {
		return err
	}
	if r.ID.Scope() != scope || r.ID.IsReserved() || r.ID == 0 {
		return fmt.Errorf("the number does not belong to scope %s", scope)
	}
	if n.byID[r.ID] != nil || n.bySet.get(a) != nil {
		return fmt.Errorf("the number or the label set occurs twice")
	}
	t := &number{id: r.ID, array: a, extra: r.extra}
	n.byID[r.ID] = t
	n.bySet.add(t)
	return nil
}

var numbersInDamage = regexp.MustCompile(`"id"\s*:\s*(\d{1,10})`)
