package cmd

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/util/spell"
)

// openFolder opens the files that weir policy suggest changes.
func (a *app) openFolder(c *cobra.Command, path string, q *historyQuery, asksAgents bool) (_ *amend.Folder, err error) {
	var agents recording.Agents
	if asksAgents {
		if agents, err = q.agents(a); err != nil {
			return nil, err
		}
	}

	namespace, err := policyFiles(c).DefaultNamespace(agents.Cluster)
	if err != nil {
		return nil, err
	}

	folder, err := amend.Open(path, workspace.Renderer(workspace.Options{Namespace: namespace}))
	if roots, ok := errors.AsType[*repo.RootsError](err); ok { // its own advice is a flag that this command lacks
		return nil, fmt.Errorf("%s holds several overlays or clusters (%s); give the directory of one, or let weir policy init choose", path, roots.Why)
	}
	return folder, err
}

// withRefusedChanges returns an error, after it has printed the changes that the error leaves to the user.
func (a *app) withRefusedChanges(err error) error {
	if refusal, ok := errors.AsType[*amend.Refusal](err); ok {
		_, _ = io.WriteString(a.errOut, refusal.Changes())
	}
	return err
}

func describeChange(c amend.Change) string { return describeEdit(c) + remarkIfUnlisted(c) }

func remarkIfUnlisted(c amend.Change) string {
	if c.IsUnlisted {
		return "; it is not deployed until your kustomization lists it"
	}
	return ""
}

func describeEdit(c amend.Change) string {
	switch {
	case c.IsDeleted:
		return "deleted " + c.Path
	case c.Removed > 0 && c.Rules > 0:
		return fmt.Sprintf("added %s to %s, and removed %d", spell.Count(c.Rules, "rule"), c.Path, c.Removed)
	case c.Removed > 0:
		return fmt.Sprintf("removed or narrowed %s in %s", spell.Count(c.Removed, "rule"), c.Path)
	case c.Rules == 0:
		return "changed " + c.Path
	case c.IsNew:
		return fmt.Sprintf("added %s to %s, a new file", spell.Count(c.Rules, "rule"), c.Path)
	}
	return fmt.Sprintf("added %s to %s", spell.Count(c.Rules, "rule"), c.Path)
}
