package suggest_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
)

// controllerCase has the pods of a real controller. The values are invented, and the expectations are model-labelled.
type controllerCase struct {
	Name, Workload string
	Traffic        string // calls, serves or both

	Recorded, Next, Neighbours []casePod
	Services                   []struct {
		Name     string
		Selector map[string]string
		Called   bool
	}
}

type casePod struct {
	Name   string
	Labels map[string]string
	Owner  *struct{ Kind, Name string }
}

func (p casePod) peer() gen.EventPeer {
	owner := ""
	if p.Owner != nil {
		owner = p.Owner.Kind + "/" + p.Owner.Name
	}
	return podPeer("work/"+p.Name, owner, p.Labels)
}

func otherPeer(name string) gen.EventPeer {
	return podPeer("peers/"+name+"-0", "StatefulSet/"+name, map[string]string{"app": name})
}

// rights returns the calls of the case's workload, with a pod in its place.
func (c controllerCase) rights(p casePod) (calls []call) {
	if c.Traffic != "serves" {
		calls = append(calls, call{from: p.peer(), to: otherPeer("store"), port: 5432})
	}
	if c.Traffic == "calls" {
		return calls
	}

	served := call{from: otherPeer("caller"), to: p.peer(), port: 8080}
	for _, s := range c.Services {
		both := maps.Clone(p.Labels)
		maps.Copy(both, s.Selector)
		if s.Called && served.service == "" && maps.Equal(both, p.Labels) {
			served.service = "work/" + s.Name
		}
	}
	return append(calls, served)
}

func TestSelectorsLastForRealControllersAndKeepNeighboursOut(t *testing.T) {
	// No selector can do both for these, so a warning must name the workload.
	onlyWarned := []string{"ray", "argo-workflows"}

	var cases []controllerCase
	for _, file := range []string{"testdata/controllers.json", "testdata/further-controllers.json"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)

		var more []controllerCase
		require.NoError(t, json.Unmarshal(text, &more))
		require.NotEmpty(t, more)
		cases = append(cases, more...)
	}

	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			var recorded []call
			for _, p := range c.Recorded {
				recorded = append(recorded, c.rights(p)...)
			}
			for i, p := range c.Neighbours {
				recorded = append(recorded,
					call{from: p.peer(), to: otherPeer(fmt.Sprint("store", i)), port: 6379},
					call{from: otherPeer(fmt.Sprint("caller", i)), to: p.peer(), port: 9090})
			}
			r := suggestFor(t, nil, suggest.Options{}, recorded...)
			assert.Empty(t, cut(t, r, recorded...))

			if slices.Contains(onlyWarned, c.Name) {
				assert.Contains(t, strings.Join(r.Warnings, "\n"), "work/"+c.Workload)
				return
			}
			for _, p := range c.Next {
				assert.Empty(t, cut(t, r, c.rights(p)...), "%s\n%s", r.Warnings, yamlOf(t, r))
			}
			for _, p := range c.Neighbours {
				for _, one := range c.rights(p) {
					assert.NotEmpty(t, cut(t, r, one), "%s is admitted", p.Name)
				}
			}
		})
	}
}
