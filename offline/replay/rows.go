package replay

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
)

// The reasons for which a folder cannot judge a row.
var (
	errWidened    = errors.New("it stands for many addresses, ports or requests, and the policies allow only some of them")
	errPodAddress = errors.New("the verdict depends on the address of a pod")
	errUnknownPod = errors.New("the node did not know a pod, which was too new or gone")
)

// AddRecord takes the rows of a history.
func (r *Recording) AddRecord(record *history.Record) {
	r.record = record
	r.events += uint64(len(record.Rows()))
	connections := slices.DeleteFunc(traffic.Join(record.Rows()), (*traffic.Connection).IsHairpin)
	r.addConnections(connections, func(_ *traffic.Connection, err error) {
		note(r.unjudged, err, 1, 0)
	})
}

func (r *Recording) addConnections(all []*traffic.Connection, unreadable func(*traffic.Connection, error)) {
	type inFamily struct {
		*history.End
		addr netip.Addr
	}
	ends := map[inFamily]*end{}
	endOf := func(e *history.End, addr netip.Addr, pod string) (_ *end, err error) {
		key := inFamily{e, addr}
		if e.Workload != "" { // one address stands for all replicas
			key.addr = netip.PrefixFrom(addr, 0).Masked().Addr()
		}
		if ends[key] == nil {
			ends[key], err = r.end(new(e.Peer(addr, pod)), e.Workload)
		}
		return ends[key], err
	}

	for _, c := range all {
		from, errFrom := endOf(c.From, c.Example.FromAddr, c.Example.FromPod)
		to, errTo := endOf(c.To, c.Example.ToAddr, c.Example.ToPod)
		if err := cmp.Or(errFrom, errTo); err != nil {
			unreadable(c, err)
			continue
		}

		if from.addr == to.addr && !from.same(to) { // they had it at different times
			to = new(*to)
			to.addr = to.addr.Next()
		}

		s := &sighting{connection: connection{from: from, to: to, proto: c.Protocol, port: c.Port}, count: 1, last: c.Last, row: c}
		s.toCache = c.AsksDNSCache()
		switch q := c.Request; q.Protocol {
		case "HTTP":
			s.request = request{method: q.Method, host: q.Name, path: q.Path}
		case "DNS":
			s.request.query = q.Name
		case "TLS":
			s.request = request{serverName: cmp.Or(q.Name, explain.NoServerName), ech: q.ECH}
		}
		r.order = append(r.order, s)
	}
}

// Verdict is the answer of some policies for a connection.
type Verdict struct {
	explain.Explanation
	Unjudged error // why there is no Explanation
	// NeedsName says that the connection is allowed only after a lookup through the proxy.
	NeedsName bool
}

// IsPartial reports whether the policies allow only a part of what a widened row stands for.
func (v Verdict) IsPartial() bool { return errors.Is(v.Unjudged, errWidened) }

// Judge calls visit for each connection.
func Judge(all []*traffic.Connection, s simulate.Sketch, visit func(*traffic.Connection, Verdict)) (warnings []string, err error) {
	r := NewRecording()
	j := newJudge(s)
	j.onlyRecordedEnds = true
	r.addConnections(all, func(c *traffic.Connection, err error) { visit(c, Verdict{Unjudged: err}) })

	warnings = r.missingKeys(s)
	return warnings, r.each(j, func(s *sighting) {
		var v Verdict
		v.Explanation, v.Unjudged = j.judgeSighting(s)
		if v.Unjudged == nil && v.Verdict == types.Allow && len(s.to.Names) > 0 {
			bare := s.connection
			bare.to = &end{addr: s.to.addr}
			bare.request = request{}
			e, _ := j.judge(bare)
			v.NeedsName = e.Verdict != types.Allow
		}
		visit(s.row, v)
	})
}

// each visits the sightings while the judge has their ends.
func (r *Recording) each(j *judge, visit func(*sighting)) error {
	for _, b := range r.batches() {
		if err := j.place(b.ends); err != nil {
			return err
		}
		for _, s := range b.sightings {
			visit(s)
		}
	}
	return nil
}

// judgeSighting fails for a row whose verdict depends on what the history has left out.
func (j *judge) judgeSighting(s *sighting) (e explain.Explanation, err error) {
	if s.row == nil {
		return j.judge(s.connection)
	}
	if key := j.omittedKey(s); key != "" {
		return e, fmt.Errorf("a policy selects by the label %s, which changes and was not recorded", key)
	}

	for i, c := range j.samples(s) {
		other, err := j.judge(c)
		switch {
		case err != nil:
			return e, err
		case i == 0:
			e = other
		case verdictOf(other) != verdictOf(e):
			return e, errWidened
		}
	}

	if e.Verdict == types.Deny && (s.row.From.IsUnidentified() || s.row.To.IsUnidentified()) {
		return e, errUnknownPod
	}
	if j.dependsOnPodAddress(e) {
		return e, errPodAddress
	}
	return e, nil
}

// dependsOnPodAddress ignores blocks that are wide enough for all pods.
func (j *judge) dependsOnPodAddress(e explain.Explanation) bool {
	q := e.Question
	narrow := false
	for _, p := range []*explain.Peer{&q.From, &q.To} {
		if p.Policy == nil || p.PrefixIdentity == 0 {
			continue
		}
		for prefix, matchesPods := range j.cluster.Prefixes {
			if matchesPods && prefix.Contains(p.Addr) && prefix.Bits() > p.Addr.BitLen()/2 {
				p.PrefixIdentity = 0
				narrow = true
			}
		}
	}
	return narrow && explain.Explain(j.cluster.Index, q).Verdict != e.Verdict
}

// releaseSelector is a selector with a requirement on a label that the history may leave out.
type releaseSelector struct {
	labels.Requirement
	others  []labels.Requirement
	subject *labels.Selector // of the policy, if the selector is that of a peer
}

func releaseSelectors(policies []*types.Policy) (all []releaseSelector) {
	changes := func(r labels.Requirement) bool { return history.IsReleaseKey(r.Key) || history.IsJobKey(r.Key) }
	known := map[string]bool{}
	add := func(s labels.Selector, subject *labels.Selector) {
		for r := range s.All() {
			if _, asked := known[r.Key]; !asked {
				known[r.Key] = changes(r)
			}
			if known[r.Key] {
				all = append(all, releaseSelector{r, slices.DeleteFunc(s.Requirements(), changes), subject})
			}
		}
	}

	for _, p := range policies {
		add(p.Subject, nil)
		for _, r := range p.Rules {
			for _, peer := range r.Peers {
				if peer.Labels != nil {
					add(*peer.Labels, &p.Subject)
				}
			}
		}
	}
	return all
}

// mayDecide knows that the runs of a CronJob never have the name of another Job.
func (r releaseSelector) mayDecide(row *history.Row, e *history.End) bool {
	isOwnJob := func(name string) bool { return row.MayBeOfJob(e, name) }
	if !slices.Contains(e.Omitted, r.Key) {
		return false
	}
	return !history.IsJobKey(r.Key) || len(r.Values) == 0 || slices.ContainsFunc(r.Values, isOwnJob)
}

func (j *judge) omittedKey(s *sighting) string {
	for _, r := range j.byRelease {
		concerns := func(recorded *history.End, own, other *end) bool {
			return r.mayDecide(&s.row.Row, recorded) && (labels.Selector{}).With(r.others...).Matches(j.labelsOf(own)) &&
				(r.subject == nil || r.subject.Matches(j.labelsOf(other)))
		}
		if concerns(s.row.From, s.from, s.to) || concerns(s.row.To, s.to, s.from) {
			return r.Key
		}
	}
	return ""
}
