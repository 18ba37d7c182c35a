package workspace

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// output returns what the setting render prints in a folder; nil without a command.
// An untrusted command is one that the change under review may have written.
func (r *reader) output(dir, command string, trusted bool) repo.Output {
	if command == "" {
		return nil
	}

	file := r.fileName(filepath.Join(dir, gate.FileName))
	return func() ([]*yamltext.Object, error) {
		switch {
		case !trusted:
			return nil, fmt.Errorf("%s: render is not run for a peer, a context, or a change whose base is no folder; "+
				"write its output to a file, and give that", file)
		case r.options.RunRender == nil:
			return nil, fmt.Errorf("%s: the objects come from the command %q, which was not run; give --run-render where it can reach no secrets "+
				"(https://weirnet.github.io/weir/ci/#in-ci)", file, command)
		}

		objects, err := r.options.RunRender(dir, command)
		if err != nil {
			return nil, diagnosis.Wrap(file+": render", err)
		}
		return objects, nil
	}
}

// output returns that of the side's own path.
func (s *Side) output() repo.Output {
	own := s.reader.output(s.path, s.layout.Render, !s.untrusted && !s.reader.isPeer)
	if own == nil {
		return nil
	}

	return func() ([]*yamltext.Object, error) {
		objects, err := own()
		switch {
		case s.commandErr != nil:
			return nil, nil
		case s.namesFrom != nil:
			now, _ := s.namesFrom() // the head reports its own failure
			MatchNames(objects, now)
		case errors.Is(err, ErrRenderFailed) && s.layout.Render != s.reader.settings.Render:
			return nil, fmt.Errorf("%s; this was the command of BASE, %q, so keep it working until the new setting is merged",
				diagnosis.Of(err).Cause, s.layout.Render)
		}
		return objects, err
	}
}

// AcceptFailingCommand lets a change repair the input of render. If the command fails in the base, its
// objects count as absent there, and CheckUnseen calls the change not judged.
func (p *Pair) AcceptFailingCommand() {
	output := p.Base.output()
	if output == nil {
		return
	}
	if _, err := output(); errors.Is(err, ErrRenderFailed) {
		p.Base.commandErr = err
	}
}

func (p *Pair) failedCommand() []repo.Gap {
	if p.Base.commandErr == nil {
		return nil
	}

	text := "the objects of BASE are not known, so all count as new: " + diagnosis.Of(p.Base.commandErr).Cause
	return []repo.Gap{{Cause: repo.NotJudged, File: p.Head.settingsFile(), Text: text}}
}

func (s *Side) settingsFile() string { return s.FileName(filepath.Join(s.path, gate.FileName)) }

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
	return []repo.Gap{{Cause: repo.Noted, File: p.Head.settingsFile(), Text: "not compared: the new command of render runs only after it is merged"}}
}
