package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/source"
)

// Unapplied is the -f of weir ui --live. It is judged as that of weir check enforcement is.
type Unapplied struct {
	Cluster *livecluster.Cluster
	Files   PolicyFiles // the warnings go into the result instead of Warn
}

// Path names the folders on the page.
func (u Unapplied) Path() string { return strings.Join(u.Files.Paths, ", ") }

// Read asks the agents for their settings, and reads the folder and the cluster's objects.
func (u Unapplied) Read(ctx context.Context) (func(*history.Record) (staged.Result, error), error) {
	if slices.Contains(u.Files.Paths, "-") {
		return nil, errors.New("the standard input cannot be read again at a reload; give -f a file or a folder")
	}

	c := Check{Agents: Agents{Cluster: u.Cluster}, Files: u.Files}
	s := c.survey(ctx)
	if s.config == nil {
		return nil, cmp.Or(s.unasked, errNoAgent)
	}

	var warnings []string
	if s.unasked != nil {
		warnings = append(warnings, s.unasked.Error())
	}
	for _, d := range s.open {
		warnings = append(warnings, fmt.Sprintf("open connections in namespace %s were not judged: %s -> %s %d/%s: %s",
			d.Namespace, d.From, d.To, d.Port, d.Protocol, d.Rule))
	}

	c.Files.Warn = func(problems ...source.Problem) {
		for _, p := range problems {
			if !slices.Contains(warnings, p.String()) {
				warnings = append(warnings, p.String())
			}
		}
	}

	policies, err := c.readPolicies(ctx, s)
	if err != nil {
		return nil, err
	}
	engine := s.engine(ctx, c.Agents)

	return func(record *history.Record) (staged.Result, error) {
		check := policies
		check.Record = record
		result, err := runOnAllNodes(&check, engine)
		result.Warnings = slices.Concat(warnings, result.Warnings)
		if len(result.Withdrawn) > 0 {
			result.Warnings = append(result.Warnings, "no longer allowed: "+strings.Join(result.Withdrawn, "; "))
		}
		return result, err
	}, nil
}
