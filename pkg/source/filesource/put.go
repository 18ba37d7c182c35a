package filesource

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

// ErrNotFound says that no such policy is in force.
var ErrNotFound = errors.New("no such policy")

// ErrForeign says that a policy comes from a watched folder or from Kubernetes.
var ErrForeign = errors.New("the policy comes from a watched source")

// Check reads a text in the same way as Put and returns its policies, but changes
// nothing. If there is a problem that is not a warning, it returns no policies.
func (s *Source) Check(text []byte, name string) ([]*policytypes.Policy, []source.Problem) {
	docs, err := k8s.Split(text, name)
	if err != nil {
		return nil, objects.ProblemsOf(err, name)
	}
	c := manifest.NewContents()
	var errs []error
	for _, d := range docs {
		if !d.IsPolicy() {
			errs = append(errs, objects.Problem(d, "kind", "is not a kind of policy that Weir supports; only policies can be applied"))
			continue
		}
		if manifest.IsGateway(d) && !s.pipeline.Options.EgressGateway {
			errs = append(errs, objects.Problem(d, "kind", manifest.GatewayOff))
			continue
		}
		if err := c.Add(d, s.pipeline.Options); err != nil {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, objects.ProblemsOf(err, name)
	}
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if problems := s.refuseHostPolicies(c, name); len(problems) > 0 {
		return nil, problems
	}
	references := &k8s.References{}
	if s.store != nil {
		references = s.pipeline.References()
	}
	var out []*policytypes.Policy
	var warnings []source.Problem
	for _, id := range c.Order {
		p, missing := c.Policies[id].Resolve(references, s.pipeline.Options)
		out, warnings = append(out, p.Policies...), append(warnings, missing...)
	}
	if len(out) == 0 {
		return nil, []source.Problem{{File: name, Text: "holds no policy"}}
	}
	return out, warnings
}

// Put stores the policies of a text and applies them, all or none. It returns the first
// revision that has them.
func (s *Source) Put(text []byte, name string) (policies []*policytypes.Policy, revision uint64, problems []source.Problem, err error) {
	policies, problems = s.Check(text, name)
	if wrong := source.Errors(problems); len(wrong) > 0 {
		return nil, 0, wrong, nil
	}
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if err := s.open(); err != nil {
		return nil, 0, nil, err
	}
	if err := s.pipeline.RetryWhileWaiting(func() error { return s.putText(text, name, policies) }); err != nil {
		return nil, 0, nil, err
	}
	return policies, s.pipeline.Repository.Revision(), nil, nil
}

// putText makes one attempt to store and apply a checked text with these policies.
func (s *Source) putText(text []byte, name string, policies []*policytypes.Policy) error {
	for _, p := range policies {
		id := p.Resource.ID()
		if file := s.fileOf(id); file != "" && file != s.store.APIPath(id) {
			return fmt.Errorf("%w: %s is defined in %s; change it there", ErrForeign, p.Resource, file)
		}
	}
	docs, err := k8s.Split(text, name)
	if err != nil {
		return err
	}
	api := maps.Clone(s.api)
	for _, d := range docs {
		if err = s.keepPolicy(api, d); err != nil {
			break
		}
	}
	if err == nil {
		err = s.scanWith("", api)
	}
	if err != nil {
		s.store.Forget()
		return fmt.Errorf("storing policies: %w", err)
	}
	return nil
}

// keepPolicy stores a policy and adds it to the policies of the API.
func (s *Source) keepPolicy(api map[string]*file, d k8s.Document) error {
	obj, err := d.Policy()
	if err != nil {
		return err
	}
	text, err := d.Text()
	if err != nil {
		return err
	}
	id := obj.ID()
	c, err := manifest.Parse(text, s.store.APIPath(id), s.pipeline.Options)
	if err != nil {
		return err
	}
	kept, err := s.store.PutAPI(id, text)
	if err != nil {
		return err
	}
	v := newVersion("", c)
	v.Name, v.Sum, v.Good = kept.Name, kept.Sum, time.Now().UTC().Round(0)
	if old := s.api[id]; old != nil && old.versions[0].Sum == v.Sum {
		v.Good = old.versions[0].Good
	}
	api[id] = &file{versions: []version{v}, state: source.StateGood}
	return nil
}

// fileOf returns the file that a policy in force comes from, or "".
func (s *Source) fileOf(id string) string {
	ps := s.pipeline.Policy(id)
	if len(ps) == 0 {
		return ""
	}
	return ps[0].Resource.File
}

// Delete removes a policy of the API, even if it cannot be read.
func (s *Source) Delete(kind, namespace, name string) (policytypes.Resource, uint64, error) {
	r := policytypes.Resource{Kind: kind, Namespace: namespace, Name: name}
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if err := s.open(); err != nil {
		return r, 0, err
	}
	id := r.ID()
	if s.api[id] == nil {
		if file := s.fileOf(id); file != "" {
			return r, 0, fmt.Errorf("%w: %s is defined in %s; delete it there", ErrForeign, r, file)
		}
		return r, 0, fmt.Errorf("%w: %s; list them with: weir policy list", ErrNotFound, r)
	}
	err := s.pipeline.RetryWhileWaiting(func() error {
		api := maps.Clone(s.api)
		delete(api, id)
		return s.scanWith("", api)
	})
	if err != nil {
		return r, 0, fmt.Errorf("deleting %s: %w", r, err)
	}
	return r, s.pipeline.Repository.Revision(), nil
}
