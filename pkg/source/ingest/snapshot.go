package ingest

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	build "github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/pkg/workload"
)

// snapshot guards the file at snapshotPath, from which an agent starts while the API server is away.
//
// Objects that are older than the kernel's maps could give a reused address its former identity, or bring removed
// backends back. So the file exists only while it has all that the server has sent: the next change removes it first.
type snapshot struct {
	mu        sync.Mutex // is held during each change of the server's objects, and taken before the other locks
	stamp     string     // with which the present objects were saved or restored; empty: they have changed since
	isRemoved bool       // this agent has removed the file, and not written it again

	wasComplete atomic.Bool // the agent has started from a file whose writer had lost no object
}

// snapshotHead is the first JSON value of the file. A snapshotRow for each object without a text follows.
type snapshotHead struct {
	Stamp    string
	Complete bool                         // see Pipeline.Complete
	Texts    map[string]map[string]string // as in inbox
	Versions map[string]string
}

// snapshotRow has one of the values.
type snapshotRow struct {
	ID        string
	Problem   *source.Problem         `json:",omitempty"`
	Namespace *workload.Namespace     `json:",omitempty"`
	Pod       *workload.Pod           `json:",omitempty"`
	Service   *workload.Service       `json:",omitempty"`
	Slice     *workload.EndpointSlice `json:",omitempty"`
}

func rowOf(o *objects.Object) snapshotRow {
	return snapshotRow{
		ID:        o.ID,
		Problem:   o.Problem,
		Namespace: valueOf[workload.Namespace](o),
		Pod:       valueOf[workload.Pod](o),
		Service:   valueOf[workload.Service](o),
		Slice:     valueOf[workload.EndpointSlice](o),
	}
}

func (r snapshotRow) object() *objects.Object {
	o := &objects.Object{ID: r.ID, Problem: r.Problem}
	switch {
	case r.Namespace != nil:
		o.Value = r.Namespace
	case r.Pod != nil:
		o.Value = r.Pod
	case r.Service != nil:
		o.Value = r.Service
	case r.Slice != nil:
		o.Value = r.Slice
	}
	return o
}

// beginChange removes the snapshot. Call end once the server's objects have changed.
func (p *Pipeline) beginChange() (end func()) {
	s := &p.snapshot
	s.mu.Lock()
	s.stamp = ""
	if !s.isRemoved && p.snapshotPath != "" {
		s.isRemoved = true
		if err := os.Remove(p.snapshotPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
			p.Logger.Error("The outdated objects of the API server cannot be removed; remove that file before the next start", "error", err)
		}
	}
	return s.mu.Unlock
}

// stamp ties a snapshot to this build, whose Go types it has, to the kernel's maps, and to the mirror's record.
func (p *Pipeline) stamp(record string) string {
	return build.String() + "\n" + p.Boot + "\n" + record
}

// SaveSnapshot writes the objects of the API server for the next agent, unless it has tried that since their
// last change. record must change whenever an agent of any release has read the server. It may be called at any time,
// and does nothing before the first Commit.
func (p *Pipeline) SaveSnapshot(record string) {
	if isSynced, _ := p.Tables.Synced(p.Tables.DB.ReadTxn()); !isSynced {
		return
	}
	s, stamp := &p.snapshot, p.stamp(record)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stamp == stamp {
		return
	}

	s.stamp = stamp
	s.isRemoved = false
	if err := atomicfile.Stream(p.snapshotPath, 0o600, func(w io.Writer) error { return p.encodeSnapshot(w, stamp) }); err != nil {
		p.Logger.Warn("The next agent cannot start without the API server", "error", err)
	}
}

// encodeSnapshot writes one object at a time, because the whole text can be larger than the agent's heap.
func (p *Pipeline) encodeSnapshot(to io.Writer, stamp string) error {
	buffered := bufio.NewWriter(to)
	packed, err := gzip.NewWriterLevel(buffered, gzip.BestSpeed)
	if err != nil {
		return err
	}

	text := json.NewEncoder(packed)
	if err := text.Encode(snapshotHead{stamp, p.Complete(), p.inbox.texts, p.inbox.versions}); err != nil {
		return err
	}
	for _, o := range p.workloads.serverObjects() {
		kind, key := splitID(o.ID)
		if _, hasText := p.inbox.texts[kind][key]; hasText {
			continue
		}
		if err := text.Encode(rowOf(o)); err != nil {
			return err
		}
	}
	return cmp.Or(packed.Close(), buffered.Flush())
}

// serverObjects returns the last good versions of the server's workloads.
func (w *workloads) serverObjects() (all []*objects.Object) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, pods := range w.serverPods {
		all = slices.AppendSeq(all, maps.Values(pods))
	}
	for id := range w.owners {
		if o := w.serverObject(id); o != nil && valueOf[workload.Pod](o) == nil {
			all = append(all, o)
		}
	}
	return all
}

// RestoreSnapshot takes the objects that the last agent has saved with this record, as if the API server had listed
// them. It reports false if there are none, or if the server has sent any. It may be called at any time after Open.
func (p *Pipeline) RestoreSnapshot(record string) bool {
	s, stamp := &p.snapshot, p.stamp(record)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isRemoved {
		return false
	}

	head, rows, err := readSnapshot(p.snapshotPath, stamp)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	} else if err != nil {
		p.Logger.Warn("The objects that the last agent knew cannot be used, so the start waits for the API server", "error", fmt.Errorf("%s: %w", p.snapshotPath, err))
		return false
	}

	var all []source.Kind
	for kind := range p.inbox.texts { // the settings may have changed since
		all = append(all, source.Kind{Name: kind, Objects: head.Texts[kind], Version: head.Versions[kind]})
	}
	p.replaceTexts(all)
	p.updateWorkloads(func(w *workloads) { w.fromServer(rows) })
	s.stamp = stamp
	s.wasComplete.Store(head.Complete)
	p.Logger.Warn("The API server is away; starting with the objects that the last agent knew")
	return true
}

func readSnapshot(path, stamp string) (head snapshotHead, rows map[string]*objects.Object, err error) {
	file, err := os.Open(path)
	if err != nil {
		return head, nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	packed, err := gzip.NewReader(file)
	if err != nil {
		return head, nil, err
	}

	text := json.NewDecoder(packed)
	if err := text.Decode(&head); err != nil {
		return head, nil, err
	}
	if head.Stamp != stamp {
		return head, nil, errors.New("it is from another release or boot, or another agent has run since")
	}

	rows = map[string]*objects.Object{}
	for {
		var row snapshotRow
		if err := text.Decode(&row); errors.Is(err, io.EOF) { // gzip has checked the sum
			return head, rows, nil
		} else if err != nil {
			return head, nil, err
		}
		rows[row.ID] = row.object()
	}
}
