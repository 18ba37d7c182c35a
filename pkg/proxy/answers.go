package proxy

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

// RefreshTrust has the proxy's DNS servers judged again. It does not block.
func (m *Manager) RefreshTrust() { wait.Signal(m.trustWake) }

// followTrust serves RefreshTrust until the session ends. It works a fifth of the time at most,
// because the queries of pods can cause it.
func (m *Manager) followTrust(s *session) {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-m.trustWake:
		}

		began := time.Now()
		if err := m.sendTrust(s); err != nil {
			s.end(err)
		}
		select {
		case <-s.ctx.Done():
		case <-time.After(min(4*time.Since(began), time.Second)):
		}
	}
}

// sendTrust judges the DNS servers that the proxy knows. Calls must not overlap.
func (m *Manager) sendTrust(s *session) error {
	reply, err := s.call(s.ctx, wire.Message{ListResolvers: true})
	if err != nil {
		return err
	}
	trust := m.cfg.Trust(reply.Resolvers)
	if trust == nil {
		return nil
	}

	if reply, err = s.call(s.ctx, wire.Message{Trust: trust}); err != nil {
		return err
	}
	return errorOf(reply)
}

// startTrust runs after the first policy of a session, before the builds that wait for it go on.
func (m *Manager) startTrust(s *session) error {
	if s.trusting || m.cfg.Trust == nil {
		return nil
	}
	s.trusting = true

	if err := m.sendTrust(s); err != nil {
		return err
	}
	s.trustWorker.Go(func() { m.followTrust(s) })
	return nil
}

// closeUnattended closes the learned addresses when no proxy is needed any more. Pods could keep
// them open by use, and nothing would end them with the trust in their servers.
func (m *Manager) closeUnattended() {
	if m.cfg.Trust == nil || !m.cfg.Host.Used() {
		return
	}
	if err := m.cfg.ClearPodNames(); err != nil {
		m.cfg.Logger.Warn("Learned addresses stay open until they expire", "error", err)
	}
}

func errorOf(reply wire.Message) error {
	if reply.Ack != nil && reply.Ack.Error != "" {
		return errors.New(reply.Ack.Error)
	}
	return nil
}

// CleanNames makes the proxy forget the answers that have a matching name. It returns the
// number of their addresses.
func (m *Manager) CleanNames(ctx context.Context, match types.NameMatch) (int, error) {
	m.mu.Lock()
	s := m.session
	failure := m.failure
	m.mu.Unlock()

	switch {
	case s == nil && len(m.cfg.Sets()) == 0:
		return 0, nil
	case s == nil:
		return 0, cmp.Or(failure, errors.New("no proxy is connected"))
	}

	reply, err := s.call(ctx, wire.Message{Clean: match})
	return reply.Cleaned, cmp.Or(err, errorOf(reply))
}

// ExpiredNames returns the addresses that have expired lately; none without a proxy.
func (m *Manager) ExpiredNames(ctx context.Context) ([]wire.Name, error) {
	s := m.current()
	if s == nil {
		return nil, nil
	}
	reply, err := s.call(ctx, wire.Message{ListExpired: true})
	return reply.Names, err
}
