package cmd

import (
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// keepPipes catches SIGPIPE, so that a write to a reader that went away fails with an
// error. Otherwise the signal would end the process before its clean-up. It is caught,
// not ignored, so commands that weir starts still get it. The returned function ends
// this.
func keepPipes() func() {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGPIPE)
	return func() { signal.Stop(caught) }
}

// withoutPipe removes from an error the part that says that the reader of the output
// went away, which needs no message. gone reports whether there was such a part.
func withoutPipe(err error) (rest error, gone bool) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var kept []error
		for _, e := range joined.Unwrap() {
			left, g := withoutPipe(e)
			kept, gone = append(kept, left), gone || g
		}
		if !gone {
			return err, false
		}
		return errors.Join(kept...), true
	}
	// A socket's error is a net.OpError; only files give a PathError.
	var path *fs.PathError
	if errors.As(err, &path) && brokenPipe(path.Err) {
		return nil, true
	}
	return err, false
}

func brokenPipe(err error) bool {
	if runtime.GOOS == "windows" {
		const errorBrokenPipe, errorNoData = syscall.Errno(109), syscall.Errno(232)
		return errors.Is(err, errorBrokenPipe) || errors.Is(err, errorNoData)
	}
	return errors.Is(err, syscall.EPIPE)
}
