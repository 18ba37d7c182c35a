package objecttest

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
)

const compileTimeout = 5 * time.Minute

// Read returns the ELF file of a shape.
func Read(shape loader.Shape) ([]byte, error) {
	dir, err := os.MkdirTemp("", "weir-object-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	// The loader compiles only what the directory lacks.
	if err := os.CopyFS(dir, bpf.Objects); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(context.Background(), compileTimeout)
	defer cancel()
	build := loader.Build{Sources: bpf.Sources, Dir: filepath.Join(dir, "objects"), Logger: slog.Default()}
	files, err := loader.BuildObjects(ctx, build, []loader.Shape{shape})
	if err != nil {
		return nil, err
	}
	return os.ReadFile(files[0])
}
