package k8s

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// renewalLasts is the time without a renewal after which the slices may lack Pods.
	renewalLasts = 2*RenewEvery + 5*time.Second
	// pausePerNode spreads the lists of all Pods that follow, so that about one node begins each second.
	pausePerNode = time.Second
	// firstListLasts is how long the list of slices from the start can spare the Store its own.
	firstListLasts = 30 * time.Second

	codeUnrenewed = "kubernetes-unrenewed"
)

// podScope decides whether a Mirror watches all Pods, or only those of its node. In the second case it
// gives the sink the other ones from the slices. It does so while the operator renews its Publisher.
type podScope struct {
	m       *Mirror
	renewal chan struct{} // wakes awaitRenewal

	mu      sync.Mutex // guards the rest; it is taken before the locks of the sink
	foreign *foreignPods
	changed []string                   // ids whose objects the sink may lack
	own     map[string]*objects.Object // of the narrow watch, by id; nil: the sink has those of all nodes

	isListed         bool // foreign has had a list
	isFirstListWhole bool // it has a renewal, and no pod has lost its entry since
	lastRenewal      int64
	renewedAt        time.Time // by this node's clock; zero: never

	firstList *listedSlices // for the Store; nil: there is none
}

type listedSlices struct {
	all     []v1alpha1.WeirEndpointSlice
	version string
}

func newPodScope(m *Mirror) *podScope {
	s := &podScope{m: m, renewal: make(chan struct{}, 1)}
	s.foreign = newForeignPods(m.cfg.PodsOf, func(id string) {
		if s.own != nil {
			s.changed = append(s.changed, id)
		}
	})
	return s
}

// FeedPods makes the store pass the slices on to a mirror with Config.PodsOf. Call it before Run.
func (s *Store) FeedPods(m *Mirror) { s.pods = m.pods }

// followPods is followWorkloads with a scope. The sink keeps the Pods of the former scope until the list of the next one has come.
func (m *Mirror) followPods(ctx context.Context, r *reflection) {
	s := m.pods
	for isNarrow := s.begin(ctx); ctx.Err() == nil; isNarrow = !isNarrow {
		if isNarrow {
			m.cfg.Logger.Info("Watching only the Pods of this node; the WeirEndpointSlices have the others")
		} else {
			m.cfg.Logger.Info("Watching all Pods until weir-operator renews the WeirEndpointSlice " + v1alpha1.PublisherSlice)
		}

		watching, stop := context.WithCancel(ctx)
		var watch sync.WaitGroup
		watch.Go(func() { m.followWorkloads(watching, r, isNarrow) })
		if isNarrow {
			s.awaitSilence(ctx)
		} else {
			s.awaitRenewal(ctx)
		}
		stop()
		watch.Wait()
	}
}

// begin reports whether the first list of Pods can be narrow. It then has read the slices, because a start
// without the pods of other nodes would give wrong policies.
func (s *podScope) begin(ctx context.Context) bool {
	if _, err := s.m.awaitSession(ctx); err != nil {
		return false
	}

	renewedAt, isRenewed := s.m.firstRenewal(ctx)
	if !isRenewed {
		return false
	}
	all, version, err := s.m.cfg.Client.Own().Slices.list(ctx)
	if err != nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isListed {
		s.replace(all, nil)
		s.firstList = &listedSlices{all, version}
		time.AfterFunc(firstListLasts, func() { s.takeFirstList() })
	}
	if s.isFirstListWhole && renewedAt.After(s.renewedAt) {
		s.renewedAt = renewedAt
	}
	return s.isRenewed()
}

// takeFirstList returns the list that begin has made, once; else nil. s may be nil.
func (s *podScope) takeFirstList() (list *listedSlices) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	list, s.firstList = s.firstList, nil
	return list
}

// isRenewed needs s.mu.
func (s *podScope) isRenewed() bool { return time.Since(s.renewedAt) < renewalLasts }

// awaitRenewal returns when the slices have all Pods, or ctx has ended.
func (s *podScope) awaitRenewal(ctx context.Context) {
	for endOrphans := func() {}; ; {
		s.mu.Lock()
		isRenewed := s.isRenewed()
		if !isRenewed && s.own == nil { // nobody needs them, and no renewal would end them
			endOrphans()
			endOrphans = s.foreign.markOrphans()
		}
		s.mu.Unlock()
		if isRenewed {
			return
		}

		select {
		case <-ctx.Done():
			return
		case <-s.renewal:
		case <-time.After(RenewEvery):
		}
	}
}

// awaitSilence returns when the renewals have stayed away for too long, or ctx has ended. The time in
// which the server is away does not count, because all nodes would list all Pods when it comes back.
func (s *podScope) awaitSilence(ctx context.Context) {
	defer s.m.cfg.Warnings.Clear(codeUnrenewed, "")
	turn := rand.Float64()
	var lastAway time.Time
	for wait.Sleep(ctx, time.Second) {
		s.m.mu.Lock()
		nodes := len(s.m.kind(table.Node).objects)
		if s.m.away.err != nil {
			lastAway = time.Now()
		}
		s.m.mu.Unlock()

		s.mu.Lock()
		since := s.renewedAt
		s.mu.Unlock()

		overdue := min(time.Since(since), time.Since(lastAway)) - renewalLasts
		pause := time.Duration(turn * float64(nodes) * float64(pausePerNode))
		switch {
		case overdue > pause:
			return
		case overdue > 0:
			s.m.cfg.Warnings.Set(unrenewed(since, time.Duration(nodes)*pausePerNode))
		default:
			s.m.cfg.Warnings.Clear(codeUnrenewed, "")
		}
	}
}

func unrenewed(since time.Time, longestPause time.Duration) health.Warning {
	return health.Warning{
		Code:   codeUnrenewed,
		Since:  since,
		Breaks: health.BreaksEnforcement,
		Text: fmt.Sprintf("weir-operator does not publish the pods of nodes without an agent, so new ones count as unknown-pod and changed ones "+
			"keep their former labels; this agent begins to watch all Pods within %s", longestPause),
		Next: "look at the pods and the log of weir-operator",
	}
}

// takeList takes all slices. The doubted ones count as deleted. s may be nil.
func (s *podScope) takeList(all []v1alpha1.WeirEndpointSlice, doubted map[string]v1alpha1.WeirEndpointSlice) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replace(all, doubted)
	s.send()
}

// replace needs s.mu.
func (s *podScope) replace(all []v1alpha1.WeirEndpointSlice, doubted map[string]v1alpha1.WeirEndpointSlice) {
	listed := make(map[string]bool, len(all))
	for i := range all {
		_, isDoubted := doubted[all[i].Name]
		listed[all[i].Name] = !isDoubted
	}
	for name := range s.foreign.slices {
		if !listed[name] {
			s.foreign.lose(name)
		}
	}

	for _, o := range oldestFirst(all) {
		if listed[o.Name] {
			s.put(&o)
		}

		switch {
		case s.isListed:
		case o.Renewal() != 0:
			s.isFirstListWhole = true
		case o.Spec.PodsRemain: // only a later renewal says that these pods have copies
			s.isFirstListWhole = false
		}
	}
	s.isListed = true
}

// takeEvent takes a change of a slice. s may be nil.
func (s *podScope) takeEvent(o *v1alpha1.WeirEndpointSlice, deleted bool) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if deleted {
		s.foreign.lose(o.Name)
	} else {
		s.put(o)
	}
	s.send()
}

// put needs s.mu.
func (s *podScope) put(o *v1alpha1.WeirEndpointSlice) {
	s.foreign.put(o)
	renewal := o.Renewal()
	if renewal == 0 || renewal == s.lastRenewal {
		return
	}

	if s.isListed { // the first list does not say how old its renewal is
		s.renewedAt = time.Now()
		s.m.markRenewal(renewal)
	}
	s.lastRenewal = renewal
	s.foreign.ageOrphans()
	wait.Signal(s.renewal)
}

// send gives the sink the changed pods of other nodes. Deletions go first, because
// two pods with one address would cause a warning. s.mu is held.
func (s *podScope) send() {
	var present []*objects.Object
	for _, id := range s.changed {
		switch object := s.foreign.object(id); {
		case s.own[id] != nil:
		case object == nil:
			s.m.sink.Update(&objects.Object{ID: id}, true)
		default:
			present = append(present, object)
		}
	}
	for _, object := range present {
		s.m.sink.Update(object, false)
	}
	s.changed = nil
}

// replacePods gives the sink a list of Pods, and so changes the scope.
func (s *podScope) replacePods(listed []*objects.Object, isNarrow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.own = nil
	if !isNarrow {
		s.m.sink.Replace(table.Pod, listed)
		return
	}

	s.own = make(map[string]*objects.Object, len(listed))
	for _, object := range listed {
		s.own[object.ID] = object
	}
	all := slices.AppendSeq(make([]*objects.Object, 0, len(s.own)+len(s.foreign.byID)), maps.Values(s.own))
	for id := range s.foreign.byID {
		if object := s.foreign.object(id); object != nil && s.own[id] == nil {
			all = append(all, object)
		}
	}
	s.m.sink.Replace(table.Pod, all)
}

// updateOwnPod gives the sink an event of the narrow watch.
func (s *podScope) updateOwnPod(object *objects.Object, deleted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if deleted { // another node may have its successor already
		delete(s.own, object.ID)
		s.changed = append(s.changed, object.ID)
		s.send()
	} else {
		s.own[object.ID] = object
		s.m.sink.Update(object, false)
	}
}
