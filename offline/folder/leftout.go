package folder

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/workload"
)

// LeftOut is an object of which at most the pod templates count for verdicts.
type LeftOut struct {
	Document  k8s.Document
	Refused   bool     // it has an error
	Harmless  bool     // its kind is known to make no pods and to be no policy
	Templates []string // the paths of the pod templates that were read, such as "spec.template"

	templates []*template
	inexact   bool // the object has no selector, so its controller adds labels by which it finds its pods
}

// leaveOut records an object for the commands that compare two inputs. A schema is large, and decides nothing.
func (c *contents) leaveOut(object LeftOut) {
	if object.Document.Kind != "CustomResourceDefinition" {
		c.leftOut = append(c.leftOut, object)
	}
}

// leftOutIn returns the objects that files leave out, in the order of the files. Of a cluster's objects it
// returns the global Services that no file replaces.
func leftOutIn(j joined) (all []LeftOut) {
	for _, e := range j.entries {
		for _, l := range e.contents.leftOut {
			d := l.Document
			if !e.rest || (meshapi.IsService(d) && j.owner[manifest.ServiceID(&workload.Service{Namespace: d.Namespace, Name: d.Name})] == e.path) {
				all = append(all, l)
			}
		}
	}
	return all
}

// takeLeftOut lists the objects that were left out, and warns of pod templates without a selector.
// It marks the snapshot as partial if a controller is not known, because that may make further pods.
func (s *Snapshot) takeLeftOut(j joined) (warnings []source.Problem) {
	s.LeftOut = leftOutIn(j)
	s.Partial = slices.ContainsFunc(s.LeftOut, func(l LeftOut) bool { return len(l.templates) > 0 })

	inexact := filter(s.LeftOut, func(l LeftOut) bool { return l.inexact })
	if len(inexact) == 0 {
		return nil
	}

	var kinds []string
	for _, l := range inexact {
		kinds = append(kinds, l.Document.Kind)
	}
	slices.Sort(kinds)

	const format = "the pods of %s have only the labels of their templates; if policies select labels that the controller adds, add a Pod with them"
	first := inexact[0].Document
	text := fmt.Sprintf(format, strings.Join(slices.Compact(kinds), ", "))
	return []source.Problem{{File: first.File, Line: first.Line, Field: "kind", Warning: true, Text: text}}
}
