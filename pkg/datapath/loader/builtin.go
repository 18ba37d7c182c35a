package loader

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// Build is the input of BuildObjects.
type Build struct {
	Clang   string // path or name; empty: clang-19, else clang
	Sources fs.FS  // the folder bpf/
	Dir     string // where the objects go; other *.o files there are removed
	Logger  *slog.Logger
}

// BuildObjects compiles shapes into <dir>/<hash>.o, the names under which a
// Loader looks for built-in objects, and returns the files. Objects whose
// sources and flags have not changed are left alone. After a failure the build
// directory stays, and the error names it.
func BuildObjects(ctx context.Context, b Build, shapes []Shape) ([]string, error) {
	work, err := os.MkdirTemp("", "weir-objects-")
	if err != nil {
		return nil, fmt.Errorf("make a build directory: %w", err)
	}
	c := &compiler{path: b.Clang, sources: b.Sources, logger: b.Logger}
	cache, err := newObjectCache(work, nil, c, b.Logger)
	if err != nil {
		return nil, err
	}
	defer cache.close()
	files, failures := make([]string, len(shapes)), make([]error, len(shapes))
	var compiles errgroup.Group
	compiles.SetLimit(runtime.GOMAXPROCS(0))
	for i, shape := range shapes {
		if failures[i] = shape.check(); failures[i] != nil {
			break
		}
		hash := cache.base.hashTemplate(wrap(configuration{Shape: shape}))
		files[i] = filepath.Join(b.Dir, filepath.Base(builtinPath(hash)))
		compiles.Go(func() error {
			failures[i] = buildObject(ctx, cache, shape, hash, files[i])
			return nil
		})
	}
	_ = compiles.Wait() // failures has the errors
	for i, err := range failures {
		if err != nil {
			return files[:i], err
		}
	}
	old, err := filepath.Glob(filepath.Join(b.Dir, "*.o"))
	for _, o := range old {
		if !slices.Contains(files, o) {
			err = errors.Join(err, os.Remove(o))
		}
	}
	return files, errors.Join(err, os.RemoveAll(work))
}

func buildObject(ctx context.Context, cache *objectCache, shape Shape, hash, file string) error {
	if data, err := os.ReadFile(file); err == nil {
		if _, err := parseObject(file, data, shape.kind()); err == nil {
			return nil
		}
	}
	if _, err := cache.fetchOrCompile(ctx, configuration{Shape: shape}); err != nil {
		return err
	}
	data, err := os.ReadFile(filepath.Join(cache.dir, hash, cache.compiler.of(shape.kind()).object()))
	if err != nil {
		return fmt.Errorf("read the compiled object of shape %s: %w", shape, err)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return fmt.Errorf("make the directory of built-in objects: %w", err)
	}
	return atomicfile.Write(file, data, 0o640)
}
