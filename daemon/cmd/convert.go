package cmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/maps/exitmap"
)

// convert prepares the node for an older version: it writes the checkpoint of identities as
// a whole. It refuses while an agent runs.
func convert(c *Config, out, logTo io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("convert changes maps in the kernel and needs root")
	}
	if err := prepare(); err != nil {
		return err
	}
	held, err := c.hold()
	if err != nil {
		return err
	}
	defer held.release()
	if err := pinned.CheckLayout(held.root); err != nil {
		return fmt.Errorf("convert: %w", err)
	}
	if exitmap.InUse(held.root) {
		return errors.New("convert: outside traffic does not pass the node's stack, and an older version could not change that. " +
			"Nothing was changed. Start this version once with --outside-traffic=stack, stop it and run convert again")
	}
	if pins, err := os.ReadDir(held.root.Map("")); len(pins) == 0 && (err == nil || errors.Is(err, os.ErrNotExist)) {
		_, err = fmt.Fprintf(out, "There are no maps below %s, so nothing was converted. If an agent ran with another --bpf-root, run this with its flags.\n", held.root.Path)
		return err
	}
	layout, err := pinned.PinnedLayout(held.root)
	if err != nil {
		return fmt.Errorf("convert: %w", err)
	}
	if layout < pinned.Layout {
		return fmt.Errorf("convert: the maps are of layout %d; to convert them to layout %d, start this weir-agent", layout, pinned.Layout)
	}
	if err := cache.WriteWhole(c.DataDir, newLogger(c, logTo)); err != nil {
		return fmt.Errorf("convert the checkpoint of identities: %w", err)
	}
	_, err = fmt.Fprintf(out, "The maps below %s have layout %d.\n", held.root.Path, layout)
	return err
}

// checkTargetLayout checks the value of --to.
func checkTargetLayout(to string) error {
	if to != strconv.Itoa(pinned.Layout) {
		return fmt.Errorf("convert: --to is %q; give %d, the layout of all releases since 0.2.0. "+
			"For an earlier layout, go back to 0.7.0 and run its convert", to, pinned.Layout)
	}
	return nil
}

// takeFlag takes a flag with its value out of args.
func takeFlag(args []string, name string) (value string, rest []string) {
	for i := 0; i < len(args); i++ {
		given, v, inOne := strings.Cut(args[i], "=")
		switch {
		case given != name:
			rest = append(rest, args[i])
		case inOne:
			value = v
		case i+1 < len(args):
			i++
			value = args[i]
		}
	}
	return value, rest
}
