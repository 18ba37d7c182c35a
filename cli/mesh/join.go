package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	pollEvery = 500 * time.Millisecond
	nameTakes = 10 * time.Second // until an operator has published it
)

// await asks until check succeeds, and returns its last error when the time is over.
func await(ctx context.Context, limit time.Duration, check func() error) error {
	deadline := time.Now().Add(limit)
	for {
		err := check()
		if err == nil || apierrors.IsForbidden(err) || time.Now().After(deadline) {
			return err
		}
		if !wait.Sleep(ctx, pollEvery) {
			return ctx.Err()
		}
	}
}

// Apply joins the clusters. It returns when both operators have read their peer, and new peers answer on the path
// of the pods. If that fails, it undoes its changes; without a path the error is then a *Refusal.
// limit is the time for each step, and say is told of the steps that a user may not expect.
func (p *Plan) Apply(ctx context.Context, limit time.Duration, say func(string)) error {
	var secrets [2][]Object
	for i := range secrets {
		var err error
		if secrets[i], err = p.formerSecret(ctx, i); err != nil {
			return err
		}
	}
	if err := p.alignKeys(ctx, limit, say); err != nil {
		return err
	}

	touched, err := p.write(ctx, limit, say)
	if err == nil {
		err = p.awaitPaths(ctx, limit)
	}
	if err == nil {
		return p.finish(ctx, limit, say)
	}

	say("undoing the join")
	ctx = context.WithoutCancel(ctx) // each request has a time limit
	var remains []error
	for i := range touched {
		if err := p.undo(ctx, i, secrets[i]); err != nil {
			remains = append(remains, fmt.Errorf("%s may keep a part of the join: %w; repeat the join, or run: weir mesh leave %s --context %s",
				p.Members[i].Name, err, p.Members[1-i].Name, p.Members[i].Context))
		}
	}

	switch {
	case len(remains) > 0:
		return errors.Join(err, errors.Join(remains...))
	case errors.Is(err, errNoPath):
		return &Refusal{Reasons: []string{err.Error()}}
	}
	return fmt.Errorf("%w\nthe clusters are as they were before", err)
}

// write returns the number of members that it may have changed. The WeirPeers come last, because only they change traffic.
func (p *Plan) write(ctx context.Context, limit time.Duration, say func(string)) (touched int, _ error) {
	for i, s := range p.sides {
		access := accessObjects(s.Namespace, p.Members[1-i].Name)
		for _, o := range access {
			o.SetOwnerReferences(s.owners)
		}

		for _, o := range append(sharedObjects(s.Namespace), access...) {
			err := p.put(ctx, i, o)
			if !apierrors.IsForbidden(err) {
				touched = i + 1
			}
			if err != nil {
				return touched, err
			}
		}
	}

	for i, m := range p.Members {
		err := p.copyToken(ctx, i, limit)
		if errors.Is(err, errDeadToken) {
			say(fmt.Sprintf("%s no longer accepts the token of %s, which gets a new one", p.Members[1-i].Name, m.Name))
			err = p.renewToken(ctx, i, limit)
		}
		if err != nil {
			return touched, err
		}
	}

	for i := range p.sides {
		peer := p.peer(1 - i)
		delete(peer.Annotations, mesh.PeerAnnotation) // see finish
		if err := p.putPeer(ctx, i, peer, limit); err != nil {
			return touched, err
		}
	}

	first, second := p.contactCheck(ctx, 0), p.contactCheck(ctx, 1)
	return touched, await(ctx, limit, func() error { return cmp.Or(first(), second()) })
}

// finish does the steps that cannot be undone: the clusters get their names, and a replaced one loses its token.
func (p *Plan) finish(ctx context.Context, limit time.Duration, say func(string)) error {
	for i, m := range p.Members {
		err := p.putPeer(ctx, i, p.peer(1-i), limit)
		if err == nil && m.Replaces {
			err = p.renewToken(ctx, i, limit)
		}
		if err != nil {
			return fmt.Errorf("the clusters are joined, but a last step has failed: %w; repeat the join", err)
		}
	}

	for i, m := range p.Members {
		unnamed := await(ctx, min(limit, nameTakes), func() error {
			_, names, err := identify(ctx, p.sides[i].API)
			if err == nil && !slices.Contains(names, m.Name) {
				return errors.New("its operator has not noted the name; check that it runs")
			}
			return err
		})
		if unnamed != nil {
			say(fmt.Sprintf("note: %s does not answer to that name in its own policies yet: %v", m.Name, unnamed))
		}
	}
	return nil
}

// putOwned writes an object that Kubernetes deletes after an uninstall of Weir.
func (p *Plan) putOwned(ctx context.Context, member int, o Object) error {
	o.SetOwnerReferences(p.sides[member].owners)
	return p.put(ctx, member, o)
}

func (p *Plan) put(ctx context.Context, member int, o Object) error {
	if err := p.sides[member].API.Apply(ctx, o.path(), o.Object); err != nil {
		return fmt.Errorf("write the %s in %s: %w", o, p.Members[member].Name, err)
	}
	return nil
}

// putPeer waits until the server has taken the new CRD.
func (p *Plan) putPeer(ctx context.Context, member int, peer meshapi.WeirPeer, limit time.Duration) error {
	var refused error
	err := await(ctx, limit, func() error {
		refused = p.putOwned(ctx, member, peerObject(peer))
		if apierrors.IsNotFound(refused) {
			return refused
		}
		return nil
	})
	return cmp.Or(err, refused)
}

func (p *Plan) undo(ctx context.Context, member int, formerSecret []Object) error {
	other := p.Members[1-member]
	if other.former == nil {
		_, err := remove(ctx, p.sides[member].API, other.Name)
		return err
	}

	for _, o := range append(formerSecret, peerObject(*other.former)) {
		if err := p.putOwned(ctx, member, o); err != nil {
			return err
		}
	}
	return nil
}

// stored returns the WeirPeer in a member's cluster.
func (p *Plan) stored(ctx context.Context, member int) (peer meshapi.WeirPeer, err error) {
	err = p.sides[member].API.Get(ctx, meshapi.PeersPath+"/"+p.Members[1-member].Name, &peer)
	return peer, err
}

// contactCheck returns a check that says why a member's operator has not read the other cluster by the new WeirPeer.
func (p *Plan) contactCheck(ctx context.Context, member int) func() error {
	m, other := p.Members[member], p.Members[1-member]
	noOperator := fmt.Errorf("no operator in %s looks after the WeirPeer %s; check that weir-operator runs there, and is not older than this weir", m.Name, other.Name)
	var first *meshapi.PeerStatus // for this generation

	return func() error {
		peer, err := p.stored(ctx, member)
		if err != nil {
			return fmt.Errorf("read the WeirPeer in %s: %w", m.Name, err)
		}
		status := peer.Status
		if status.ObservedGeneration < peer.Generation {
			return noOperator
		}
		first = cmp.Or(first, &status)

		switch {
		case !isRead(status):
			return fmt.Errorf("the operator of %s cannot read %s: %s; if it needs another address, give --server %[2]s=URL",
				m.Name, other.Name, cmp.Or(status.Problem, "it has not answered yet"))
		case other.former != nil && first.LastContact.Equal(status.LastContact): // it may be by the former servers
			return noOperator
		}
		return nil
	}
}

// Problems waits until both clusters have no problem with each other, and returns those that are left.
func (p *Plan) Problems(ctx context.Context, limit time.Duration) (problems []string) {
	_ = await(ctx, limit, func() error { // problems has the result
		problems = nil
		for i, m := range p.Members {
			peer, err := p.stored(ctx, i)
			found := problemsOf(peer)
			if err != nil {
				found = []string{err.Error()}
			}
			for _, problem := range found {
				problems = append(problems, "in "+m.Name+": "+problem)
			}
		}

		if len(problems) > 0 {
			return errors.New(problems[0])
		}
		return nil
	})
	return problems
}
