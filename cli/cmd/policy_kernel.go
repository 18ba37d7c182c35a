//go:build linux

package cmd

import (
	"errors"
	"fmt"
	"os"

	"github.com/weirnet/weir/cli/trial"
	"github.com/weirnet/weir/pkg/bpf"
)

// openKernel makes the maps of a node below the bpffs. done removes them.
func (r *testRun) openKernel() (done func() error, err error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("--kernel loads programs into the kernel: run it as root, or leave it out")
	}
	if err := bpf.CheckFS(r.bpffs); err != nil {
		return nil, fmt.Errorf("--bpffs: %w", err)
	}
	fs, err := os.MkdirTemp(r.bpffs, "weir-policy-test-")
	if err != nil {
		return nil, fmt.Errorf("--bpffs: %w", err)
	}
	objects, err := os.MkdirTemp("", "weir-policy-test-")
	if err != nil {
		return nil, errors.Join(err, os.Remove(fs))
	}
	remove := func() error { return errors.Join(os.RemoveAll(fs), os.RemoveAll(objects)) }
	node, err := trial.Open(fs, objects)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("making the maps of a node below %s: %w", fs, err), remove())
	}
	r.judge = trial.NewJudge(node)
	return func() error { return errors.Join(node.Close(), remove()) }, nil
}
