package diagnosis

import "fmt"

type fixable struct {
	cause error
	fix   string
}

func (e *fixable) Error() string { return join(e.cause.Error(), e.fix) }
func (e *fixable) Unwrap() error { return e.cause }

// WithFix returns an error whose message ends with the fix.
func WithFix(cause error, fix string) error { return &fixable{cause: cause, fix: fix} }

// Wrap puts a context before the cause. Unlike fmt.Errorf, it keeps the fix apart.
func Wrap(context string, err error) error {
	e := asFixable(err)
	return WithFix(fmt.Errorf("%s: %w", context, e.cause), e.fix)
}

// Of returns the parts of an error of WithFix or Wrap. Any other error is all cause.
func Of(err error) Parts {
	e := asFixable(err)
	return Parts{Cause: e.cause.Error(), Fix: e.fix}
}

// asFixable returns an error as one that can carry a fix. It does not unwrap, because that would lose the words of the
// wrapper.
func asFixable(err error) *fixable {
	if e, ok := err.(*fixable); ok {
		return e
	}
	return &fixable{cause: err}
}
