package filesource

import (
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
)

// closedForm stands in for a refused policy of the API server that has no good version. It is
// stored like a good version, as the text of the policy, but never counts as one.
type closedForm struct {
	*k8s.ClosedForm
	problems []source.Problem
}

// parseOrClose does the same as parseObject, but returns the closed form of a refused policy
// that has one.
func parseOrClose(text []byte, path string, o Options) (*contents, error) {
	c, refusal := parseObject(text, path, o)
	if refusal == nil {
		return c, nil
	}
	form, object := k8s.FailClosed(text, path)
	if form == nil {
		return nil, refusal
	}
	tr, err := k8s.TranslateTraced(object, o.translation(nil))
	if err != nil {
		return nil, refusal
	}
	c, id := newContents(), object.ID()
	c.closed = &closedForm{form, ProblemsOf(refusal, path)}
	c.order, c.lines[id], c.policies[id] = []string{id}, 0, o.translated(object, tr)
	return c, nil
}

// judgeObject does the same as judge for a reading that may be a closed form.
func (l *look) judgeObject(path string, was *file, r reading) *file {
	closed := orZero(r.contents).closed
	switch {
	case closed == nil:
		return l.judge(path, was, r)
	case was != nil && was.hasGoodVersion() && was.versions[0].Sum != r.sum:
		f := l.judge(path, was, reading{problems: closed.problems})
		f.read = r
		return f
	case closed.Empty():
		return l.state(&file{read: r, problems: closed.problems}, was, source.StateNever)
	}
	f := l.judge(path, was, r)
	if f.state != source.StateGood {
		return f
	}
	f.problems = closed.problems
	return l.state(f, was, source.StateNever)
}

// closed returns the closed form that is in force, or nil.
func (f *file) closed() *closedForm {
	if len(f.versions) > 0 {
		return orZero(f.versions[0].contents).closed
	}
	if c := orZero(f.read.contents).closed; c != nil && c.Empty() {
		return c
	}
	return nil
}

// hasGoodVersion is also true of a version that is lost.
func (f *file) hasGoodVersion() bool { return len(f.versions) > 0 && f.closed() == nil }
