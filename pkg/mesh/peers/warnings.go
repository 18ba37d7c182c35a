package peers

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Codes of warnings. Those of a peer have its name as their subject.
const (
	codeUnread  = "mesh-unread"
	codeRefused = "mesh-refused"
	codeStale   = "mesh-stale"
	codeSilent  = "mesh-silent"
)

const (
	nextStatus = "weir mesh status"

	// operatorAfter leaves a running operator the time to call a lost peer stale itself.
	operatorAfter = meshapi.StaleAfter + meshapi.ContactEvery + 5*time.Second
	// joinTakes is how long a join may have reached only one cluster.
	joinTakes = meshapi.StaleAfter
)

// contact is the status of a peer, with the times of its changes by this node's clock.
type contact struct {
	status   meshapi.PeerStatus
	advanced time.Time // when LastContact was first seen to have its value
	known    time.Time // when the peer was last known to import this cluster, or was first seen
}

// next returns the contact after a report. c may be the zero value.
func (c contact) next(status meshapi.PeerStatus, now time.Time) contact {
	if c.advanced.IsZero() || !status.LastContact.Equal(c.status.LastContact) {
		c.advanced = now
	}
	if c.known.IsZero() || status.KnownAs != "" || c.status.KnownAs != "" {
		c.known = now
	}
	c.status = status
	return c
}

// stale returns the warning that the copies may be out of date, or the zero value.
func (c contact) stale(name string, now time.Time) health.Warning {
	const effect = "known pods keep their traffic, and new ones are unknown-peer-pod"
	w := health.Warning{Subject: name, Next: nextStatus}
	why := cmp.Or(c.status.Problem, "its API server does not answer")

	switch state := c.status.State; {
	case state == meshapi.Expired:
		w.Text = fmt.Sprintf("the peer %s has expired, so all its pods are unknown-peer-pod: %s", name, why)
		w.Breaks = health.BreaksPods
	case state == meshapi.Stale:
		w.Text = fmt.Sprintf("the peer %s is stale; %s: %s", name, effect, why)
	case c.status.Problem != "":
		w.Text = fmt.Sprintf("the copies of the peer %s are not up to date: %s", name, why)
	case now.Sub(c.advanced) >= operatorAfter:
		w.Text = fmt.Sprintf("the last contact with the peer %s has not advanced for more than %s; %s", name, operatorAfter, effect)
		w.Next = "check that weir-operator runs; " + nextStatus
	case state == meshapi.Connected && c.status.KnownAs == "" && now.Sub(c.known) >= joinTakes:
		w.Text = fmt.Sprintf("the peer %s has not joined this cluster, so its nodes have no routes back", name)
		w.Next = "weir mesh join"
	default:
		return health.Warning{}
	}
	return w
}

// silent returns the warning that the path to the peer's pods is broken, or the zero value.
func (c contact) silent(name string) health.Warning {
	if c.status.Probe.State != meshapi.Silent {
		return health.Warning{}
	}
	return health.Warning{
		Subject: name,
		Text:    fmt.Sprintf("the peer %s is silent, so global Services avoid it: %s", name, cmp.Or(c.status.Probe.Message, "its nodes answer no probe")),
		Next:    nextStatus,
	}
}

// warn replaces all warnings. w.mu is held.
func (w *Watcher) warn(now time.Time) {
	byCode := map[string][]health.Warning{}
	add := func(code string, warning health.Warning) {
		if warning.Text != "" {
			byCode[code] = append(byCode[code], warning)
		}
	}

	for name, reasons := range w.refused {
		add(codeRefused, health.Warning{
			Subject: name,
			Text:    fmt.Sprintf("this node ignores a part of the peer %s: %s", name, spell.FirstFew(reasons, 3)),
			Breaks:  health.BreaksPods,
			Next:    "kubectl get weirpeer " + name + " -o yaml; correct its name or its ranges",
		})
	}
	if w.unsaved != nil {
		add(codeUnread, health.Warning{
			Subject: FileName,
			Text:    fmt.Sprintf("the peers cannot be stored, so the next agent depends on reading them: %v", w.unsaved),
			Next:    "free space in or repair the directory " + w.cfg.DataDir,
		})
	}

	// The statuses say nothing while they cannot be read.
	if w.unread != nil {
		add(codeUnread, health.Warning{
			Text: fmt.Sprintf("the peers of the cluster cannot be read; the known ones stay in force: %v", w.unread),
			Next: "check the API server, and that agents may list and watch weirpeers and weirpeernodes; weir mesh join grants that",
		})
	} else {
		for name, c := range w.contacts {
			add(codeStale, c.stale(name, now))
			add(codeSilent, c.silent(name))
		}
	}

	w.cfg.Warnings.Replace(codeUnread, byCode[codeUnread]...)
	w.cfg.Warnings.Replace(codeRefused, byCode[codeRefused]...)
	w.cfg.Warnings.Replace(codeStale, byCode[codeStale]...)
	w.cfg.Warnings.Replace(codeSilent, byCode[codeSilent]...)
}
