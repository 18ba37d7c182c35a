package encryption

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Codes of warnings.
const (
	codeDevice   = "encryption"
	codeClosed   = "encryption-closed"
	codePlain    = "encryption-plain"
	codeStore    = "encryption-store"
	codeRotation = "encryption-rotation"
)

const (
	nextRetry  = "remove the cause; the agent tries again by itself"
	nextStatus = "weir encryption status"
	slowAfter  = 15 * time.Second // for a rotation; see pollFor
)

// report publishes the status and the warnings. paths is nil if they are not known.
func (m *Manager) report(s snapshot, network Network, paths []path, err, storeErr error) {
	if paths == nil {
		for _, n := range s.nodes {
			paths = append(paths, path{Node: n, state: types.PathWaiting, problem: "the keys are not known yet"})
		}
	}

	var closed, plain []string
	for _, p := range paths {
		if text := fmt.Sprintf("%s (%s)", p.Name, p.problem); p.state == types.PathPlain {
			plain = append(plain, text)
		} else if p.state != types.PathEncrypted {
			closed = append(closed, text)
		}
	}

	device := health.Warning{Text: "encryption cannot be kept up: " + errorText(err), Next: nextRetry}
	if m.Mode == WireGuard || closed != nil {
		device.Breaks = health.BreaksPods
	}
	m.warnings.Replace(codeDevice, warnIf(err != nil, device)...)

	m.warnings.Replace(codeClosed, warnIf(closed != nil, health.Warning{
		Text: fmt.Sprintf("no packets of pods pass to %d of %d other nodes, because they cannot be encrypted: %s",
			len(closed), len(paths), firstFew(closed)),
		Next:   nextStatus,
		Breaks: health.BreaksPods,
	})...)
	m.warnings.Replace(codePlain, warnIf(plain != nil, health.Warning{
		Text: fmt.Sprintf("packets to %d of %d other nodes are not encrypted: %s", len(plain), len(paths), firstFew(plain)),
		Next: nextStatus,
	})...)

	store := m.storeWarnings(s, storeErr)
	rotation := m.rotationWarnings(s)
	m.warnings.Replace(codeStore, store...)
	m.warnings.Replace(codeRotation, rotation...)

	for _, n := range network.Cut { // pkg/node/cluster warns of them
		paths = append(paths, path{Node: Node{Name: n.Name}, state: types.PathClosed, problem: n.Problem})
	}
	status := newStatus(s, network, paths)
	status.Store = m.store.exchange.String()
	status.WaitsFor = m.rotation.waiting
	for _, w := range slices.Concat(warnIf(err != nil, device), store, rotation) {
		status.Problems = append(status.Problems, w.Text+"; "+w.Next)
	}
	m.status.Store(status)
}

func (m *Manager) storeWarnings(s snapshot, storeErr error) []health.Warning {
	if storeErr != nil {
		return []health.Warning{{Text: errorText(storeErr) + "; the known keys stay in force", Next: nextRetry}}
	}

	var missing []string
	for _, name := range slices.Sorted(maps.Keys(s.directory)) {
		if !s.directory[name].missing.IsZero() {
			missing = append(missing, name)
		}
	}
	return warnIf(missing != nil, health.Warning{
		Text: fmt.Sprintf("%s lacks the present keys of %s; the known ones stay in force for %s, and then these paths are closed",
			m.store.exchange, firstFew(missing), s.Grace),
		Next: "check that their agents run, and keep their keys in the same place",
	})
}

func (m *Manager) rotationWarnings(s snapshot) []health.Warning {
	r := m.rotation
	newest := s.keys.newest()
	switch {
	case len(r.waiting) == 0 || s.now.Sub(r.began) < min(slowAfter, m.Grace):
		return nil
	case len(r.stuck) > 0:
		return []health.Warning{{
			Text: fmt.Sprintf("the rotation to generation %d is stuck, because there is no handshake by the new key with %s; "+
				"the former key stays in force", newest, firstFew(r.stuck)),
			Next: fmt.Sprintf("allow the UDP port %d between the nodes", m.port(newest)),
		}}
	}

	return []health.Warning{{
		Text: fmt.Sprintf("the rotation to generation %d waits for %s; "+
			"a node that has no new key %s after its start is cut off until its agent is back", newest, firstFew(r.waiting), m.Grace),
		Next: "start the agents that are stopped, or see the state of those nodes",
	}}
}

func warnIf(wrong bool, w health.Warning) []health.Warning {
	if !wrong {
		return nil
	}
	return []health.Warning{w}
}

// errorText returns joined errors as one line.
func errorText(err error) string { return strings.ReplaceAll(fmt.Sprint(err), "\n", "; ") }

func firstFew(all []string) string { return spell.FirstFew(all, 3) }
