package upkeep

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/health"
)

// Settings maintains the kernel settings; file records their former values. If the file
// is damaged, it is set aside, and Undo cannot restore the former values.
func Settings(file string, ipv4, ipv6 bool) Step {
	changes := sync.OnceValue(func() *sysctl.Changes {
		c, _ := sysctl.Open(file) // a damaged file is reported with everything else that was set aside
		return c
	})
	return Step{Name: "Kernel settings",
		Ensure: func(context.Context) (r Result, err error) {
			made, err := changes().ApplyNode(ipv4, ipv6, link.IsHostName)
			r.NoteSettings(made)
			return r, err
		},
		Undo: func(context.Context) error {
			_, err := changes().Undo()
			return err
		},
		List: func(context.Context) (out []string, err error) {
			for _, c := range changes().List() {
				out = append(out, fmt.Sprintf("kernel setting %s: back from %s to %s, unless others changed it", c.Name, c.New, c.Old))
			}
			return out, nil
		}}
}

// NoteSettings adds a Change for each restored kernel setting.
func (r *Result) NoteSettings(restored []sysctl.Change) {
	for _, c := range restored {
		r.Note(Sysctl, "the kernel setting %s was %s instead of %s", c.Name, c.Old, c.New)
	}
}

// lostKey identifies a lost default route: by its family, and by its link if a router
// advertised it.
type lostKey struct {
	v6   bool
	link string
}

// DefaultRoutes warns of lost default routes: the last one of a family, and a route that
// a router advertised on a link that is up.
func DefaultRoutes() Step {
	const code = "lost-route"
	had := map[lostKey]route.Default{}
	ensure := func(context.Context) (Result, error) {
		now, err := route.Defaults()
		if err != nil {
			return Result{}, err
		}
		linksUp := sync.OnceValues(route.LinksUp) // only if needed, because ADDs wait while all links are listed
		have := map[lostKey]bool{}
		for _, d := range now {
			keys := []lostKey{{v6: d.V6}}
			if d.Advertised {
				keys = append(keys, lostKey{d.V6, d.Link})
			}
			for _, k := range keys {
				have[k], had[k] = true, d
			}
			have[lostKey{d.V6, d.Link}] = true // from any source
		}
		var r Result
		for k, d := range had {
			family, flag := "IPv4", "-4"
			if k.v6 {
				family, flag = "IPv6", "-6"
			}
			told := k.link != "" && had[lostKey{v6: k.v6}].Link == k.link && !have[lostKey{v6: k.v6}] // the warning for the family covers it
			if have[k] || told {
				continue
			}
			up, err := linksUp()
			if err != nil {
				return Result{}, err
			}
			if k.link != "" && !up[k.link] {
				continue
			}
			how := ""
			if d.Advertised {
				how = " that its router advertised"
			}
			r.Warnings = append(r.Warnings, health.Warning{Code: code, Subject: family + " " + d.Link, Breaks: health.BreaksPods,
				Text: fmt.Sprintf("the node has lost its %s default route by %s%s%s", family, d.Link, through(d), how),
				Next: fmt.Sprintf("ip %s route; sysctl net.ipv6.conf.%s.accept_ra", flag, d.Link)})
			if !d.Advertised {
				r.Warnings[len(r.Warnings)-1].Next = "ip " + flag + " route; ip link"
			}
		}
		return r, nil
	}
	return Step{Name: "Default routes", Topic: TopicNetwork, Ensure: ensure, Codes: []string{code}}
}

func through(d route.Default) string {
	if !d.Via.IsValid() {
		return ""
	}
	return " through " + d.Via.String()
}
