package workspace

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/repo"
)

// settingsIn returns the settings of a folder; nil if it has none or is no folder.
func (r *reader) settingsIn(path string) (*gate.Settings, error) {
	if !IsFolder(path) {
		return nil, nil
	}
	return gate.Load(path, r.fileName(filepath.Join(path, gate.FileName)))
}

func orEmpty(s *gate.Settings) gate.Settings {
	if s == nil {
		return gate.Settings{}
	}
	return *s
}

// repoOptions joins the flags with the settings of the folder that is rendered.
func (r *reader) repoOptions(own gate.Settings) repo.Options {
	flags := r.options
	o := repo.Options{
		Roots:         flags.Roots,
		Exclude:       slices.Concat(own.Exclude, flags.Exclude),
		SkipKinds:     slices.Concat(own.SkipKinds, r.skippedKinds()),
		Vars:          overridden(own.Vars, flags.Vars),
		ValueFiles:    flags.ValueFiles,
		Set:           slices.Concat(own.Set, flags.Set),
		Namespace:     flags.Namespace.Or(own.Namespace),
		Destination:   cmp.Or(flags.Destination, own.Destination),
		UnknownVars:   slices.Concat(own.UnknownVars, flags.UnknownVars),
		ClusterLabels: overridden(own.ClusterLabels, flags.ClusterLabels),
		KubeVersion:   cmp.Or(flags.KubeVersion, string(own.KubeVersion)),
		APIVersions:   slices.Concat(own.APIVersions, flags.APIVersions),
		PartialCharts: flags.PartialCharts.Or(own.PartialCharts),
		HasSettings:   r.hasSettings,
		Alone:         flags.Alone,
		Always:        flags.AlwaysRender,
		FileName:      r.fileName,
	}

	if len(o.Roots) == 0 {
		o.Roots = own.Roots
	}
	if len(o.ValueFiles) == 0 {
		o.OwnValues = own.Values
	}
	return o
}

func overridden(base, over map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, base)
	maps.Copy(out, over)
	return out
}

// chooseSettings gives both sides their settings, and notes how the change edits them.
// The arguments are the sides as the user wrote them.
func (p *Pair) chooseSettings(ctx context.Context, baseArg, headArg string) error {
	old, now, err := p.findSettings(ctx, baseArg, headArg)
	if err != nil {
		return err
	}
	p.reader.useSettings(now)
	p.SettingsEdits = gate.Changes(p.followRenames(orEmpty(old), orEmpty(now)), orEmpty(now))

	head := orEmpty(now)
	head.Roots = presentRoots(p.Head.path, head.Roots)
	p.Head.layout = head

	// Each side has its own layout and values, but what is left out is left out of both.
	if IsFolder(p.Base.path) {
		base := orEmpty(cmp.Or(old, now))
		base.Roots = presentRoots(p.Base.path, base.Roots)
		base.Exclude = head.Exclude
		base.UnknownVars = slices.Concat(base.UnknownVars, head.UnknownVars)
		p.Base.layout = base
	}
	p.useCommandOfBase(orEmpty(old).Render)

	if p.Base.path == baseArg {
		p.Base.standsFor = cmp.Or(p.Head.standsFor, p.Head.path)
	}
	p.reader.folderName = p.Head.nameOfFolder()
	return p.openPeers()
}

// followRenames gives the old settings the new names of renamed roots and values. Such an edit cannot be merged
// separately. It hides nothing, because each side is read with its own names.
func (p *Pair) followRenames(old, now gate.Settings) gate.Settings {
	has := func(s *Side, name string) bool { return Exists(filepath.Join(s.path, name)) }
	isSame := func(was, is string) bool {
		isGone := has(p.Base, was) && !has(p.Head, was)
		isNew := has(p.Head, is) && !has(p.Base, is)
		return was == is || (isGone && isNew)
	}

	if slices.EqualFunc(old.Roots, now.Roots, isSame) {
		old.Roots = now.Roots
	}
	if slices.EqualFunc(old.Values, now.Values, isSame) {
		old.Values = now.Values
	}
	return old
}

// findSettings returns the settings before and after the change. Either may be nil.
func (p *Pair) findSettings(ctx context.Context, baseArg, headArg string) (old, now *gate.Settings, err error) {
	now, err = p.reader.settingsIn(p.Head.path)
	if err != nil {
		return nil, nil, err
	}

	old, _ = p.reader.settingsIn(p.Base.path) // wrong ones count as none, so that a change can repair them
	if old != nil || Exists(baseArg) {
		return old, now, nil
	}

	// BASE is a revision without settings. A file that no commit has brought is no part of the change.
	headIsRevision := !Exists(headArg)
	if now == nil && headIsRevision {
		_, dir, _ := strings.Cut(headArg, ":")
		onDisk, err := p.reader.settingsIn(cmp.Or(dir, "."))
		return onDisk, onDisk, err
	}
	if now != nil && !headIsRevision && repo.Untracked(ctx, filepath.Join(p.Head.path, gate.FileName)) {
		return now, now, nil
	}
	return nil, now, nil
}

// presentRoots leaves out the roots that a change adds or removes. If none is left, reading reports them.
func presentRoots(dir string, roots []string) []string {
	present := slices.DeleteFunc(slices.Clone(roots), func(root string) bool { return !Exists(filepath.Join(dir, root)) })
	if len(present) == 0 {
		return roots
	}
	return present
}
