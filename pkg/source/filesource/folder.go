package filesource

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// How long the agent waits before a change that removes objects counts.
const (
	fewerAfter = time.Second            // since the last change of size and mtime, for a file with fewer objects or one that is open for writing
	writtenYet = 100 * time.Millisecond // until a file that is open for writing is read again
	goneAfter  = 300 * time.Millisecond // since a file was deleted: more may follow
)

// file is the state of one file. Every look makes a new one.
type file struct {
	versions  []version // in force: the last good one, and earlier ones of which objects are kept
	read      reading
	state     source.State
	problems  []source.Problem
	since     time.Time // of the state, unless it is good
	needsKeys bool      // its new text waits for label keys or prefixes
}

// reading is the result of reading a file.
type reading struct {
	text     string // empty once the file is good, because the text is then stored on disk
	sum      string
	contents *manifest.Contents // nil: it cannot be used
	problems []source.Problem
	stamp    stamp
	seen     time.Time // when the stamp was first seen
	final    bool      // the text was read when the stamp had been unchanged for a while
	writing  bool      // somebody has the file open to write
}

// stamp changes with every change of a file, unless two changes follow each other so fast
// that the clock of the file system does not tell them apart.
type stamp struct {
	device, inode uint64
	size          int64
	mtime, ctime  int64 // Unix nanoseconds
}

func stampOf(path string) stamp {
	info, err := atomicfile.Stat(path)
	if err != nil {
		return stamp{}
	}
	return stamp{info.Device, info.Inode, info.Size(), info.ModTime().UnixNano(), info.Changed}
}

// folder is the state of a source.
type folder struct {
	path    string
	dirs    map[string]lastgood.Identity // zero: not known, because the index is from another boot
	files   map[string]*file
	held    map[string]trouble // folders that are held: changes in them do not count
	flat    bool               // see lastgood.Source
	unknown time.Time          // see lastgood.Source
	missing string             // why it cannot be read, although it never held anything
	recipes []manifest.Recipe
	waiting []string // files of folders below that wait until the source is accepted
}

// trouble says why a folder is held.
type trouble struct {
	why   string
	since time.Time
}

// look is one look at a folder.
type look struct {
	now     time.Time
	options objects.Options
	accept  bool          // somebody has accepted the present content of the folder
	upgrade bool          // the first look after an agent that kept no index
	wake    time.Duration // when to look again; 0: no need

	mustWait func(*objects.Object) bool // true: it needs label keys or prefixes, so its changed file waits; may be nil
	balanced func() map[string]bool     // the result of balancedIDs before this look
}

func (l *look) again(after time.Duration) {
	if l.wake == 0 || after < l.wake {
		l.wake = max(after, time.Millisecond)
	}
}

// folder looks at a source and returns its new state.
func (l *look) folder(old *folder) *folder {
	next := &folder{path: old.path, dirs: map[string]lastgood.Identity{}, files: map[string]*file{}, held: map[string]trouble{},
		flat: old.flat && !l.accept, unknown: old.unknown}
	listing, err := manifest.Look(old.path)
	if err != nil {
		if l.accept {
			old, next.unknown = &folder{path: old.path}, time.Time{}
		}
		next.dirs = old.dirs
		l.hold(next, old, old.path, err.Error())
		if len(old.files) == 0 && next.unknown.IsZero() {
			next.held, next.missing = map[string]trouble{}, err.Error()
		}
		for path, f := range old.files {
			next.files[path] = l.held(f)
		}
		return next
	}
	meant := l.accept || listing.Empty && len(listing.Files) == 0
	now := l.readAll(old, listing)
	if !meant {
		l.distrust(next, old, listing, now)
	}
	l.take(next, old, listing, now)
	l.settle(next, meant)
	next.recipes = listing.Recipes
	for dir, id := range listing.Dirs {
		was, known := old.dirs[dir]
		switch {
		case next.inHeld(dir) && known:
			next.dirs[dir] = was
		case !next.inHeld(dir) && (dir == next.path || next.holds(dir)):
			next.dirs[dir] = lastgood.Identity(id)
		}
	}
	for dir := range next.held { // a missing folder keeps its former identity
		if id, known := old.dirs[dir]; known {
			next.dirs[dir] = id
		}
	}
	if meant || next.whole() || l.upgrade && !next.broken() {
		next.unknown = time.Time{}
	}
	return next
}

// whole reports whether the folder has files and none of them is wrong.
func (f *folder) whole() bool {
	return len(f.held) == 0 && f.missing == "" && len(f.files) > 0 && !f.broken()
}

// broken reports whether a file may hold objects that cannot be seen.
func (f *folder) broken() bool {
	if len(f.held) > 0 {
		return true
	}
	for _, one := range f.files {
		if one.hides() {
			return true
		}
	}
	return false
}

// hides reports whether the file may hold objects that cannot be seen.
func (f *file) hides() bool {
	switch f.state {
	case source.StateBroken, source.StateNever, source.StateLost:
		return true
	case source.StateWaiting:
		return f.read.writing || f.needsKeys
	}
	return false
}

// holds reports whether a file stands in the folder, or below it.
func (f *folder) holds(dir string) bool {
	for path := range f.files {
		if below(path, dir) {
			return true
		}
	}
	return false
}

// inHeld reports whether a path is in a folder that changes nothing, or is one.
func (f *folder) inHeld(path string) bool {
	for dir := range f.held {
		if path == dir || below(path, dir) {
			return true
		}
	}
	return false
}

func below(path, dir string) bool { return strings.HasPrefix(path, dir+"/") }

func (l *look) hold(next, old *folder, dir, why string) {
	t := trouble{why, l.now}
	if was, ok := old.held[dir]; ok {
		t.since = was.since
	}
	next.held[dir] = t
}

// readAll reads the files that stand in the folder.
func (l *look) readAll(old *folder, listing manifest.Listing) map[string]reading {
	out := map[string]reading{}
	for _, path := range listing.Files {
		out[path] = l.read(path, old.files[path])
	}
	return out
}

// read reads a file. A file that has been unchanged for a while is not read again, and
// unchanged text is not parsed again.
func (l *look) read(path string, old *file) reading {
	r := reading{seen: l.now, stamp: stampOf(path)}
	if old != nil && old.read.stamp == r.stamp && !old.read.seen.IsZero() {
		if old.read.final && (old.read.text != "" || old.state == source.StateGood) {
			return old.read
		}
		r.seen = old.read.seen
	}
	text, writing, err := manifest.ReadWritten(path)
	r.writing = writing
	if err == nil && len(text) > k8s.MaxBytes {
		err = fmt.Errorf("has %d bytes, but at most %d are allowed; split it into several files", max(r.stamp.size, int64(len(text))), k8s.MaxBytes)
	}
	if err != nil {
		r.problems = []source.Problem{{File: path, Text: err.Error()}}
		return r
	}
	r.text = string(text)
	r.final = !writing && r.stamp != stamp{} && l.now.Sub(r.seen) >= fewerAfter
	r.sum = lastgood.Sum(text)
	return l.parsed(r, path, old)
}

// parsed completes a reading that has its text and checksum.
func (l *look) parsed(r reading, path string, old *file) reading {
	if old != nil && old.read.sum == r.sum {
		r.contents, r.problems = old.read.contents, old.read.problems
		return r
	}
	if old != nil && len(old.versions) > 0 && old.versions[0].Sum == r.sum && old.versions[0].Only == nil && old.versions[0].contents != nil {
		r.contents = old.versions[0].contents
		return r
	}
	var err error
	if r.contents, err = manifest.Parse([]byte(r.text), path, l.options); err != nil {
		r.problems = objects.ProblemsOf(err, path)
	}
	return r
}

// distrust finds the folders that must be held: those that cannot be read, are different
// folders than before, or hold none of their former files.
func (l *look) distrust(next, old *folder, listing manifest.Listing, now map[string]reading) {
	for _, dir := range slices.Sorted(maps.Keys(old.dirs)) {
		if next.inHeld(dir) || !old.inForce(dir) {
			continue
		}
		if err, failed := listing.Failed[dir]; failed {
			l.hold(next, old, dir, err.Error())
			continue
		}
		found, there := listing.Dirs[dir]
		if !there {
			if _, err := os.Lstat(dir); err == nil || !missing(err) {
				l.hold(next, old, dir, dir+" is no longer a folder that the agent reads")
			}
			continue // the subfolder was deleted with its files, from a folder that still exists
		}
		was, id := old.dirs[dir], lastgood.Identity(found)
		known := was != lastgood.Identity{} // else of another boot
		switch {
		case known && was != id && !old.same(dir, now):
			l.hold(next, old, dir, dir+" is a different folder than the one that was read before")
		case known && dir != old.path: // all files of a subfolder may be deleted: the source has other files, or is held itself
		case old.noneLeft(dir, now) && !(was == id && old.moved(dir, now)):
			l.hold(next, old, dir, dir+" holds none of the files that it held")
		}
	}
}

func missing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// known returns the files that were in or below a folder at the last look.
func (f *folder) known(dir string) map[string]*file {
	out := map[string]*file{}
	for path, one := range f.files {
		if below(path, dir) && one.state != source.StateGone && len(one.versions) > 0 {
			out[path] = one
		}
	}
	return out
}

func (f *folder) inForce(dir string) bool { return len(f.known(dir)) > 0 }

// same reports whether every file of the folder has the text that is in force.
func (f *folder) same(dir string, now map[string]reading) bool {
	for path, one := range f.known(dir) {
		if now[path].sum != one.versions[0].Sum {
			return false
		}
	}
	return true
}

func (f *folder) noneLeft(dir string, now map[string]reading) bool {
	for path := range f.known(dir) {
		if _, there := now[path]; there {
			return false
		}
	}
	return true
}

// moved reports whether every object of the folder's files stands in other files.
func (f *folder) moved(dir string, now map[string]reading) bool {
	there := map[string]bool{}
	for _, r := range now {
		if r.contents != nil {
			for _, id := range r.contents.Order {
				there[id] = true
			}
		}
	}
	for _, one := range f.known(dir) {
		for _, v := range one.versions {
			if _, left := v.without(there); left || v.contents == nil {
				return false
			}
		}
	}
	return true
}

// take judges every file in the folder, and those that are no longer there.
func (l *look) take(next, old *folder, listing manifest.Listing, now map[string]reading) {
	for path, r := range now {
		was := old.files[path]
		switch {
		case next.inHeld(path):
			if was != nil {
				next.files[path] = l.held(was)
			}
		case was == nil && next.flat && filepath.Dir(path) != next.path:
			next.waiting = append(next.waiting, path)
		default:
			next.files[path] = l.judge(path, was, r)
		}
	}
	slices.Sort(next.waiting)
	for path, was := range old.files {
		if _, there := now[path]; there {
			continue
		}
		if next.inHeld(path) {
			next.files[path] = l.held(was)
			continue
		}
		if _, err := os.Lstat(path); err == nil || !missing(err) {
			r := l.read(path, was)
			if r.problems == nil {
				r.problems = []source.Problem{{File: path, Text: "is no longer a file that the agent reads; replace it with a YAML file, or remove it"}}
				r.sum, r.final = "", false // it may have returned after the listing, so its text must not keep this problem
			}
			next.files[path] = l.judge(path, was, r)
			continue
		}
		next.files[path] = l.state(&file{versions: was.versions}, was, source.StateGone)
	}
}

// state sets a file's state. While the state stays the same, so does its beginning.
func (l *look) state(f, old *file, s source.State) *file {
	f.state = s
	if s == source.StateGood {
		return f
	}
	f.since = l.now
	if old != nil && old.state == s {
		f.since = old.since
	}
	return f
}

// held returns a file of a held folder, which stays as it was.
func (l *look) held(was *file) *file {
	f := &file{versions: was.versions}
	return l.state(f, was, lostOr(f, source.StateHeld))
}

// lostOr returns StateLost if something of the file that is in force cannot be read, else
// s.
func lostOr(f *file, s source.State) source.State {
	if slices.ContainsFunc(f.versions, func(v version) bool { return v.contents == nil }) {
		return source.StateLost
	}
	return s
}

// holdsNothing is the problem of a file that held objects and now holds none.
const holdsNothing = "holds no objects any more; to delete its former objects, remove the file"

// judge decides what a file that has been read puts in force.
func (l *look) judge(path string, was *file, r reading) *file {
	f := &file{read: r}
	if was != nil {
		f.versions = was.versions
	}
	first := len(f.versions) == 0
	if still := l.now.Sub(r.seen); r.writing && !l.accept && still < fewerAfter && (first || f.versions[0].Sum != r.sum) {
		l.again(min(writtenYet, fewerAfter-still))
		return l.state(f, was, lostOr(f, source.StateWaiting))
	}
	if r.contents != nil && !first && f.versions[0].count() > 0 && len(r.contents.Order) == 0 && f.versions[0].Sum != r.sum {
		r.problems = []source.Problem{{File: path, Text: holdsNothing}}
	}
	if len(r.problems) == 0 && (first || f.versions[0].Sum != r.sum) {
		r.problems = l.breaksServices(r.contents)
	}
	switch {
	case len(r.problems) > 0:
		f.problems = r.problems
		if l.accept && lostOr(f, "") == source.StateLost {
			f.versions = filter(f.versions, func(v version) bool { return v.contents != nil })
			first = len(f.versions) == 0
		}
		if first {
			return l.state(f, was, source.StateNever)
		}
		return l.state(f, was, lostOr(f, source.StateBroken))
	case !first && f.versions[0].Sum == r.sum && f.versions[0].Only == nil:
		f.versions = slices.Clone(f.versions)
		f.versions[0].contents = r.contents
		f.read.text = ""
		return l.state(f, was, source.StateGood)
	case !first && !l.accept && len(r.contents.Order) < f.versions[0].count() && l.now.Sub(r.seen) < fewerAfter:
		l.again(fewerAfter - l.now.Sub(r.seen))
		return l.state(f, was, lostOr(f, source.StateWaiting))
	case l.holdsBack(r.contents) || (!first && l.holdsBack(f.versions[0].contents)):
		f.needsKeys = true
		l.again(whileIn)
		return l.state(f, was, lostOr(f, source.StateWaiting))
	}
	v := newVersion(r.text, r.contents)
	v.Sum, v.Good = r.sum, l.now.UTC().Round(0)
	f.versions = append([]version{v}, f.versions...)
	f.read.text = ""
	return l.state(f, was, source.StateGood)
}

// settle drops the objects that left their file, unless they may have moved to a file
// that is wrong. The objects of a deleted file are dropped too, except those that a wrong
// file names.
func (l *look) settle(next *folder, meant bool) {
	left := map[string]bool{} // objects that may have left their files
	for _, f := range next.files {
		for i, v := range f.versions {
			if i > 0 || f.state == source.StateGone {
				for _, id := range v.ids() {
					left[id] = true
				}
			}
		}
	}
	there := map[string]bool{} // those of them that are in the files now
	for _, f := range next.files {
		if len(left) > 0 && f.state != source.StateGone && len(f.versions) > 0 {
			for _, id := range f.versions[0].ids() {
				if left[id] {
					there[id] = true
				}
			}
		}
	}
	keep := next.broken() && !meant
	for path, f := range next.files {
		first := 1
		if f.state == source.StateGone {
			first = 0
		}
		if len(f.versions) <= first && f.state != source.StateGone {
			continue
		}
		kept := slices.Clone(f.versions[:first])
		waits := f.state == source.StateGone && !meant && l.now.Sub(f.since) < goneAfter
		for _, v := range f.versions[first:] {
			left, ok := v.without(there)
			isHeldBack := ok && l.holdsBack(left.contents)
			if ok && f.state == source.StateGone && keep && !waits && !isHeldBack && !next.mayReplace(f) { // the file was deleted: its objects are kept only if a wrong file names them
				left, ok = left.without(next.nowhere(left.ids()))
			}
			if ok && (keep || waits || isHeldBack) {
				kept = append(kept, left)
				for _, id := range left.ids() {
					there[id] = true
				}
			}
		}
		f.versions = kept
		switch {
		case f.state == source.StateGone && len(kept) == 0:
			delete(next.files, path)
		case waits:
			l.again(goneAfter - l.now.Sub(f.since))
		}
	}
}

// mayReplace reports whether a file that waits for label keys was written about when another
// was deleted. Both are then one change, of which the deletion must not come first.
func (f *folder) mayReplace(gone *file) bool {
	for _, one := range f.files {
		if one.needsKeys && gone.since.Sub(one.since).Abs() < fewerAfter {
			return true
		}
	}
	return false
}

// nowhere returns the objects that no wrong file or folder can hold, because its text
// does not contain their names.
func (f *folder) nowhere(ids []string) map[string]bool {
	out := map[string]bool{}
	for _, id := range ids {
		out[id] = len(f.held) == 0
	}
	for _, one := range f.files {
		if one.hides() {
			for _, id := range ids {
				if one.read.sum == "" || one.read.writing || strings.Contains(one.read.text, id[strings.LastIndex(id, "/")+1:]) {
					out[id] = false
				}
			}
		}
	}
	return out
}

// keeps lists the objects that are in force although they left the file.
func (f *file) keeps() []string {
	var out []string
	for i, v := range f.versions {
		if i > 0 || f.state == source.StateGone {
			out = append(out, v.ids()...)
		}
	}
	slices.Sort(out)
	return out
}

// lastGood returns since when the last good version has been in force; zero: there is
// none.
func (f *file) lastGood() time.Time {
	if len(f.versions) == 0 {
		return time.Time{}
	}
	return f.versions[0].Good
}

// index is the folder as it is kept on disk.
func (f *folder) index() *lastgood.Source {
	out := &lastgood.Source{Dirs: f.dirs, Files: map[string]*lastgood.File{}, Flat: f.flat, Unknown: f.unknown}
	for path, one := range f.files {
		if len(one.versions) > 0 {
			out.Files[path] = indexed(one.versions)
		}
	}
	return out
}

func indexed(vs []version) *lastgood.File {
	out := &lastgood.File{}
	for _, v := range vs {
		out.Versions = append(out.Versions, v.Version)
	}
	return out
}

// command returns the command that accepts the present content of the folder.
func (f *folder) command() string { return fmt.Sprintf("weir source accept %s", f.path) }
