package workspace

import (
	"context"
	"errors"
	"os"

	"github.com/weirnet/weir/offline/gate"
)

// Pair is the input before and after a change. The caller must close it.
type Pair struct {
	Base, Head    *Side
	SettingsEdits []gate.Change // how the change edits .weir.yaml

	reader *reader // of both sides
}

// OpenPair opens two sides. Each argument is a path, or a git revision: REV:PATH, or REV alone for the path of the other.
func OpenPair(ctx context.Context, base, head string, options Options) (*Pair, error) {
	p := &Pair{reader: newReader(options)}

	var err error
	if p.Base, err = p.reader.openBase(ctx, base, head); err != nil {
		return nil, p.closeAfter(err)
	}
	if p.Head, err = p.reader.openHead(ctx, head, base); err != nil {
		return nil, p.closeAfter(err)
	}
	if err := p.chooseSettings(ctx, base, head); err != nil {
		return nil, p.closeAfter(err)
	}
	return p, nil
}

// OpenChange is like OpenPair, but does not fail for the base, so that the head can still be checked.
// Each read of such a base returns the error.
func OpenChange(ctx context.Context, base, head string, options Options) (*Pair, error) {
	p := &Pair{reader: newReader(options)}

	var err error
	if p.Head, err = p.reader.openHead(ctx, head, base); err != nil {
		return nil, p.closeAfter(err)
	}
	if p.Base, err = p.reader.openBase(ctx, base, head); err != nil {
		p.Base = &Side{reader: p.reader, err: err}
	}
	if err := p.chooseSettings(ctx, base, head); err != nil {
		return nil, p.closeAfter(err)
	}
	return p, nil
}

// OpenApplied opens options.Cluster as the base, and as the head the same cluster after a path or revision is applied to it.
func OpenApplied(ctx context.Context, applied string, options Options) (*Pair, error) {
	const here = "." // a revision without a path means the current folder
	p := &Pair{reader: newReader(options)}
	p.Base = &Side{reader: p.reader, path: options.Cluster.Name}

	var err error
	if p.Head, err = p.reader.openHead(ctx, applied, here); err != nil {
		return nil, p.closeAfter(err)
	}
	p.Head.more = []string{options.Cluster.Name}

	if err := p.chooseSettings(ctx, here, applied); err != nil {
		return nil, p.closeAfter(err)
	}
	return p, nil
}

// Close removes the revisions that were checked out. It also ends the pairs that were derived from p.
func (p *Pair) Close() error {
	var errs []error
	for _, c := range p.reader.checkouts {
		errs = append(errs, os.RemoveAll(c.dir))
	}
	return errors.Join(errs...)
}

func (p *Pair) closeAfter(err error) error { return errors.Join(err, p.Close()) }

// Quiet returns the same sides, but they give no warnings.
func (p *Pair) Quiet() *Pair {
	r := *p.reader
	r.options.Warn = nil
	return p.withReader(&r)
}

// AlwaysRendered returns the same sides, but plain files are rendered too. A wrong object is
// then left out alone, and does not take the others of its file with it.
func (p *Pair) AlwaysRendered() *Pair {
	if p.Head.alwaysRender {
		return p
	}

	derived := p.withReader(p.reader)
	for _, side := range []*Side{derived.Base, derived.Head} {
		side.alwaysRender = true
		side.rendering = nil
	}
	return derived
}

func (p *Pair) withReader(r *reader) *Pair {
	return &Pair{
		Base:          p.Base.withReader(r),
		Head:          p.Head.withReader(r),
		SettingsEdits: p.SettingsEdits,
		reader:        r,
	}
}
