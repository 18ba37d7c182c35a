package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/otherengine"
)

var errNoAgent = errors.New("no agent was found; see weir status --live")

// survey is what agents say about their present state.
type survey struct {
	open     []gen.Disruption
	config   *gen.Config // of any agent; nil: none has answered
	chained  bool        // so the agents list open connections themselves
	foundPod bool        // an agent watches a pod of the namespace
	unasked  error       // why answers are missing
}

func (c Check) survey(ctx context.Context) survey {
	if c.Agents.Cluster != nil {
		return c.surveyCluster(ctx)
	}
	return c.surveyAgent(ctx, c.Agents.Local)
}

// engine is readEngine for a caller that has asked the agents. Only chained mode has room for a second one.
func (s survey) engine(ctx context.Context, a Agents) secondEngine {
	if !s.chained {
		return secondEngine{Engine: otherengine.Engine{IsAbsent: true}}
	}
	return a.readEngine(ctx)
}

func (q Query) covers(namespace string) bool {
	return q.Namespace == "" || q.Namespace == namespace
}

// surveyAgent leaves out the verdicts that the files may change.
func (c Check) surveyAgent(ctx context.Context, agent *client.Client) survey {
	config, err := agent.Config(ctx)
	if err != nil {
		return survey{unasked: err}
	}

	// An agent that is not in chained mode refuses this call as invalid.
	open, err := agent.Disruptions(ctx)
	if err != nil && v1.CodeOf(err) != v1.CodeInvalid {
		return survey{config: &config, unasked: err}
	}

	s := survey{config: &config, chained: err == nil}
	s.open = slices.DeleteFunc(open, func(d gen.Disruption) bool {
		if d.Reason != "" { // no file changes these
			return (d.Namespace != "" && !c.covers(d.Namespace)) || d.LastSeen.Before(c.Since)
		}
		return !c.covers(d.Namespace) || (c.Files.Paths != nil && d.Effect != staged.Unjudged)
	})

	endpoints, err := agent.Endpoints(ctx, nil, nil)
	s.foundPod = slices.ContainsFunc(endpoints, func(e gen.Endpoint) bool { return c.covers(e.Pod.Namespace) })
	s.unasked = err
	return s
}

// surveyCluster joins the answers of all agents.
func (c Check) surveyCluster(ctx context.Context) survey {
	answers, err := livecluster.AskAgents(ctx, c.Agents.Cluster, func(ctx context.Context, agent *client.Client) (survey, error) {
		s := c.surveyAgent(ctx, agent)
		return s, s.unasked
	})
	if err != nil {
		return survey{unasked: err}
	}

	var all survey
	for _, answer := range answers {
		s := answer.Value
		all.open = append(all.open, s.open...)
		all.config = cmp.Or(all.config, s.config)
		all.chained = all.chained || s.chained
		all.foundPod = all.foundPod || s.foundPod
		if answer.Err != nil {
			all.unasked = errors.Join(all.unasked, fmt.Errorf("the connections of node %s are missing: %w", answer.Node, answer.Err))
		}
	}

	slices.SortStableFunc(all.open, func(a, b gen.Disruption) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.At, b.At))
	})
	return all
}
