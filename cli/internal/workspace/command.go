package workspace

import (
	"fmt"
	"path/filepath"

	"github.com/weirnet/weir/internal/offline/gate"
	"github.com/weirnet/weir/internal/offline/manifests"
	"github.com/weirnet/weir/internal/offline/rendercmd"
	"github.com/weirnet/weir/internal/offline/repo"
)

// output returns what the setting render prints in a folder; nil without a command.
// An untrusted command is one that the change under review may have written.
func (r *reader) output(dir, command string, trusted bool) repo.Output {
	if command == "" {
		return nil
	}

	file := r.fileName(filepath.Join(dir, gate.FileName))
	return func() ([]*manifests.Object, error) {
		switch {
		case !trusted:
			return nil, fmt.Errorf("%s: render is not run for a peer, a context, or a change whose base is no folder; "+
				"write its output to a file, and give that", file)
		case r.options.RunRender == nil:
			return nil, fmt.Errorf("%s: the objects come from the command %q, which was not run; give --run-render where it can reach no secrets "+
				"(https://weirnet.github.io/weir/render/#in-ci)", file, command)
		}

		objects, err := r.options.RunRender(dir, command)
		if err != nil {
			return nil, fmt.Errorf("%s: render: %w", file, err)
		}
		return objects, nil
	}
}

// output returns that of the side's own path.
func (s *Side) output() repo.Output {
	own := s.reader.output(s.path, s.layout.Render, !s.untrusted && !s.reader.isPeer)
	if own == nil || s.namesFrom == nil {
		return own
	}

	return func() ([]*manifests.Object, error) {
		old, err := own()
		now, _ := s.namesFrom() // the head reports its own failure
		rendercmd.MatchNames(old, now)
		return old, err
	}
}

// useCommandOfBase keeps a change from choosing what is run.
func (p *Pair) useCommandOfBase(command string) {
	if cluster := p.reader.options.Cluster; cluster != nil && p.Base.path == cluster.Name {
		return // there is only one version of the repository
	}
	if !IsFolder(p.Base.path) && !p.Base.absent {
		p.Head.untrusted = true
		return
	}

	p.Base.layout.Render = command
	if IsFolder(p.Head.path) {
		p.Head.layout.Render = command
		p.Base.namesFrom = p.Head.output()
	}
}

// ignoredCommand names a command that the change brings, and that was therefore not run.
func (p *Pair) ignoredCommand() []repo.Gap {
	if command := p.reader.settings.Render; command == "" || command == p.Head.layout.Render {
		return nil
	}

	file := p.Head.FileName(filepath.Join(p.Head.path, gate.FileName))
	return []repo.Gap{{Cause: repo.Noted, File: file, Text: "not compared: the new command of render runs only after it is merged"}}
}
