package filesource

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Sources lists the sources and their files.
func (s *Source) Sources() []source.Folder {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	var out []source.Folder
	if s.pipeline.HasMirror() && s.store != nil {
		out = append(out, s.pipeline.ServerStatus())
	}
	for _, f := range s.folders {
		out = append(out, s.folderStatus(f))
	}
	if len(s.api) == 0 {
		return out
	}
	api := source.Folder{State: source.StateGood}
	for _, id := range slices.Sorted(maps.Keys(s.api)) {
		st := fileStatus(s.store.APIPath(id), s.api[id])
		if st.State != source.StateGood {
			api.State, api.Since = source.StateLost, st.Since
		}
		api.Files = append(api.Files, st)
	}
	return append(out, api)
}

func (s *Source) folderStatus(f *folder) source.Folder {
	out := source.Folder{Path: f.path, State: source.StateGood}
	for _, path := range slices.Sorted(maps.Keys(f.files)) {
		st := fileStatus(path, f.files[path])
		if st.State != source.StateGood {
			out.State = source.StateBroken
			if out.Since.IsZero() || !st.Since.IsZero() && st.Since.Before(out.Since) {
				out.Since = st.Since
			}
		}
		out.Files = append(out.Files, st)
	}
	for _, path := range f.waiting {
		out.Files = append(out.Files, source.File{Path: path, State: source.StateWaiting, Text: "does not count before: " + f.command()})
	}
	for _, dir := range slices.Sorted(maps.Keys(f.held)) {
		t := f.held[dir]
		out.State, out.Since, out.Text = source.StateHeld, t.since, t.why
	}
	switch {
	case f.missing != "":
		out.State, out.Since, out.Text = source.StateNever, time.Time{}, f.missing
	case !f.unknown.IsZero():
		out.State, out.Since, out.Text = source.StateLost, f.unknown, "it is not known which of its objects were in force"
	}
	return out
}

func fileStatus(path string, f *file) source.File {
	out := source.File{Path: path, State: f.state, Since: f.since, LastGood: f.lastGood(), Kept: f.keeps()}
	if len(f.versions) > 0 {
		out.Sum = f.versions[0].Sum
	}
	if f.needsKeys {
		out.Text = ingest.WaitsForKernel
	}
	if len(f.problems) > 0 {
		out.Text = objects.Summary(f.problems)
	}
	for _, v := range f.versions {
		if v.err != nil && out.Text == "" {
			out.Text = v.err.Error()
		}
	}
	return out
}

// Codes of the warnings.
const (
	codeHeld      = "source-held"      // a file or folder is wrong, and its former objects stay in force
	codeLost      = "source-lost"      // an object in force cannot be read
	codeDuplicate = "source-duplicate" // an object is defined in two files
	codeBelow     = "source-below"     // subfolders that do not count yet
	codeRecipe    = "source-recipe"    // subfolders that are not read
	codeNames     = "unknown-names"    // policies refer to unknown objects
	codeAddress   = "pod-address"      // a Pod object has an address that no pod can have, or that another pod has too
	codeNotTaken  = "not-taken"        // a field of another object is ignored
	codeKind      = "source-kind"      // objects of an unknown kind are skipped
	codeUnkept    = "source-unkept"    // changes of files cannot be stored
	codePrefixes  = "cidrs-pending"    // a change waits for the ipcache
	codeKeys      = "identity-labels"  // a change waits for identities
	codeBudget    = "policy-too-large" // policies are closed, because they do not fit
)

// tell makes the warnings from the results of the last scan.
func (s *Source) tell() {
	pipeline := s.pipeline
	if !pipeline.Started() || !pipeline.StatusChanged() {
		return
	}
	var below, recipes, twice, names, foreign, refused, kinds, unkept []health.Warning
	held := pipeline.ServerWarnings()
	for _, f := range s.folders {
		held = append(held, f.warnings()...)
		if n := len(f.waiting); n > 0 {
			below = append(below, health.Warning{Subject: f.path, Breaks: health.BreaksEnforcement, Next: f.command(),
				Text: fmt.Sprintf("%s in subfolders of %s do not count yet, because the former version of the agent did not read subfolders; the first is %s", spell.Count(n, "file"), f.path, f.waiting[0])})
		}
		for _, r := range f.recipes {
			recipes = append(recipes, health.Warning{Subject: r.Dir, Text: r.Dir + " is not read, because its objects must be rendered first", Next: "write its objects into a file of the source: " + r.Command + " > FILE.yaml"})
		}
	}
	odd, ofPods, notTaken := map[string][]source.Problem{}, map[string][]source.Problem{}, map[string][]source.Problem{}
	for _, p := range pipeline.Problems() {
		place := fmt.Sprint(p.File, ":", p.Line)
		switch {
		case p.Field == objects.FieldPodIPs:
			ofPods[place] = append(ofPods[place], p)
		case p.NotTaken:
			notTaken[place] = append(notTaken[place], p)
		case p.Warning:
			odd[p.File] = append(odd[p.File], p)
		default:
			twice = append(twice, health.Warning{Subject: place, Breaks: health.BreaksEnforcement, Text: p.String(), Next: s.inspect("validate", p.File)})
		}
	}
	for _, file := range slices.Sorted(maps.Keys(odd)) {
		w := health.Warning{Subject: file, Text: objects.Summary(odd[file]), Next: "add the missing object, or remove the reference to it; for details: " + s.inspect("lint", file)}
		if slices.ContainsFunc(odd[file], func(p source.Problem) bool { return p.Parts.Kind == diagnosis.MissingBlocklist }) {
			w.Breaks = health.BreaksEnforcement
		}
		names = append(names, w)
	}
	for _, place := range slices.Sorted(maps.Keys(ofPods)) {
		foreign = append(foreign, health.Warning{Subject: place, Breaks: health.BreaksPods, Text: objects.Summary(ofPods[place]), Next: "correct the Pod object; for details: " + s.inspect("validate", ofPods[place][0].File)})
	}
	conflicts := pipeline.NodeConflicts()
	for _, place := range slices.Sorted(maps.Keys(notTaken)) {
		if w, is := conflicts[place]; is {
			refused = append(refused, w)
			continue
		}
		refused = append(refused, health.Warning{Subject: place, Text: objects.Summary(notTaken[place]), Next: "correct the object; for details: " + s.inspect("validate", notTaken[place][0].File)})
	}
	for _, p := range manifest.UnknownKinds(s.skipped()) {
		kinds = append(kinds, health.Warning{Subject: fmt.Sprint(p.File, ":", p.Line), Text: objects.Summary([]source.Problem{p}), Next: "move the objects of this kind out of " + s.around(p.File)})
	}
	if err := pipeline.Unstored(); err != nil {
		unkept = []health.Warning{{Breaks: health.BreaksEnforcement, Text: "changes of files or of weir policy apply cannot be stored on disk, so they are not in force: " + err.Error(), Next: "free space in or repair the directory " + s.cfg.DataDir}}
	}
	before := s.cfg.Warnings.List()
	for _, c := range []struct {
		code string
		ws   []health.Warning
	}{{codeHeld, held}, {codeBelow, below}, {codeRecipe, recipes}, {codeLost, pipeline.LostWarnings()}, {codeDuplicate, twice}, {codeNames, names}, {codeAddress, foreign}, {codeNotTaken, refused}, {codeKind, kinds}, {codeUnkept, unkept}, {codeKeys, pipeline.KeyWarnings()}, {codePrefixes, pipeline.PrefixWarnings()}, {codeBudget, pipeline.BudgetWarnings()}} {
		s.cfg.Warnings.Replace(c.code, c.ws...)
		s.log(c.code, before, c.ws)
	}
}

// skipped adds up the objects of the folders that are not read.
func (s *Source) skipped() []manifest.Skipped {
	entries := filter(s.entries(s.folders, nil), func(e entry) bool { return !e.rest && e.contents != nil && e.contents.Skipped != nil })
	slices.SortStableFunc(entries, func(a, b entry) int { return strings.Compare(a.path, b.path) })
	var all []manifest.Skips
	for _, e := range entries {
		all = append(all, e.contents.Skipped)
	}
	return manifest.SumSkipped(all)
}

// inspect returns the command that shows the details of a problem in a file. check is the
// subcommand of weir policy.
func (s *Source) inspect(check, file string) string {
	if s.pipeline.IsServer(file) {
		return ingest.Kubectl("describe", file)
	}
	return "weir policy " + check + " " + s.around(file)
}

// around returns the source folder of a file, or the file itself if it is in no source.
// The commands need the whole folder, because some problems show only if its files are
// read together.
func (s *Source) around(file string) string {
	for _, f := range s.folders {
		if strings.HasPrefix(file, strings.TrimSuffix(f.path, "/")+"/") {
			return f.path
		}
	}
	return file
}

// log writes a line for each warning that is new or has a new text.
func (s *Source) log(code string, before, now []health.Warning) {
	for _, w := range now {
		if !slices.ContainsFunc(before, func(b health.Warning) bool { return b.Code == code && b.Subject == w.Subject && b.Text == w.Text }) {
			s.cfg.Logger.Warn("A source has a problem", "warning", w.Text, "next", w.Next)
		}
	}
}

// warnings returns the warnings about a folder and its files.
func (f *folder) warnings() []health.Warning {
	var out []health.Warning
	add := func(subject string, since time.Time, next, text string) {
		out = append(out, health.Warning{Subject: subject, Breaks: health.BreaksEnforcement, Text: text, Next: next, Since: since})
	}
	if f.missing != "" {
		add(f.path, time.Time{}, "make the folder, or correct source-dir", f.missing+"; nothing from it is in force")
	}
	for _, dir := range slices.Sorted(maps.Keys(f.held)) {
		t := f.held[dir]
		add(dir, t.since, "restore the folder; if its present state is intended: "+f.command(),
			fmt.Sprintf("%s; since %s its changes do not count, and the former versions of %s stay in force", t.why, clock(t.since), spell.Count(len(f.known(dir)), "file")))
	}
	for _, path := range slices.Sorted(maps.Keys(f.files)) {
		one := f.files[path]
		switch kept := one.keeps(); {
		case one.state == source.StateLost && len(one.problems) > 0:
			add(path, one.since, "weir policy validate "+path, fmt.Sprintf("%s; the last good version of the file, from %s, cannot be read either", objects.Summary(one.problems), clock(one.lastGood())))
		case one.state == source.StateBroken:
			next := "weir policy validate " + path
			if one.problems[0].Text == holdsNothing {
				next = "write its objects again, then: " + next + "; to delete its objects: rm " + path
			}
			add(path, one.since, next, fmt.Sprintf("%s; since %s the last good version of the file, from %s, stays in force", objects.Summary(one.problems), clock(one.since), clock(one.lastGood())))
		case one.state == source.StateNever:
			add(path, one.since, "weir policy validate "+path, objects.Summary(one.problems)+"; there is no good version of the file, so nothing from it is in force")
		case len(kept) > 0 && (one.state == source.StateGood || one.state == source.StateGone && f.broken()):
			add(path, one.since, "correct the files that cannot be read; to delete the objects: "+f.command(),
				fmt.Sprintf("some objects are no longer in %s but stay in force, because they may have moved to a file or folder that cannot be read: %s", path, ingest.FirstOf(kept)))
		}
	}
	return out
}

func clock(t time.Time) string { return t.UTC().Format(time.DateTime) + "Z" }
