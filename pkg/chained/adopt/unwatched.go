package adopt

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
)

const (
	codeUnwatched = "interface-unwatched"
	recheckLinks  = time.Minute // a younger pod is checked each time, because later plugins may still add links
)

// unwatchedLinks warns of enforced pods whose packets can avoid the programs.
type unwatchedLinks struct {
	mu      sync.Mutex
	checked map[string]linkCheck // by attachment
}

type linkCheck struct {
	at      time.Time
	problem string
}

func (u *unwatchedLinks) warn(rows []*endpoint.Row, registry *health.Registry) {
	u.mu.Lock()
	defer u.mu.Unlock()

	var warnings []health.Warning
	checked := map[string]linkCheck{}
	for _, r := range rows {
		if r.Audit {
			continue
		}

		c := u.checked[r.Attachment()]
		if time.Since(c.at) > recheckLinks || c.at.Sub(r.Created) < recheckLinks {
			c = linkCheck{time.Now(), findUnwatched(r)}
		}
		checked[r.Attachment()] = c

		if c.problem != "" {
			warnings = append(warnings, health.Warning{
				Subject: r.Pod.String(),
				Breaks:  health.BreaksEnforcement,
				Text:    fmt.Sprintf("packets of %s may bypass its policy: %s", r.Who(), c.problem),
				Next:    "see https://weirnet.github.io/weir/chained/#limits",
			})
		}
	}

	u.checked = checked
	registry.Replace(codeUnwatched, warnings...)
}

// findUnwatched returns an empty text if it finds no problem.
func findUnwatched(r *endpoint.Row) string {
	names, err := connections.WaysOut(r.NetNS)
	if err != nil && !connections.IsGone(err) {
		return "its interfaces cannot be listed: " + err.Error()
	}

	names = slices.DeleteFunc(names, func(name string) bool { return name == r.ContainerInterface })
	if len(names) > 0 {
		return fmt.Sprintf("Weir watches only %s, but it also has %q", r.ContainerInterface, names)
	}
	if err := attach.CheckEnforceable(r.IfIndex); err != nil {
		return err.Error()
	}
	return ""
}
