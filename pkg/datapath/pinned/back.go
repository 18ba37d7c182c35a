package pinned

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/weirnet/weir/pkg/bpf"
)

// Layout is the number of the layouts that the maps of this version have. It grows with
// every change of a struct in bpf/lib/types.h that agents of before cannot read.
//
//	1  the first
//	2  connections know their endpoints and when they were opened (56 bytes, before 40);
//	   configurations of endpoints have 64 bytes, before 24
//	3  configurations of endpoints mirror identities and limits for the fast path; no size changes
const Layout = 3

// layoutLink is a link beside the pins that leads to the number of their layout.
// Agents of layout 1 make none.
func layoutLink(root bpf.Root) string { return root.Map("layout") }

// PinnedLayout is the layout of the pinned maps, 1 if nothing says so.
func PinnedLayout(root bpf.Root) (int, error) {
	text, err := os.Readlink(layoutLink(root))
	if errors.Is(err, os.ErrNotExist) {
		return 1, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the layout of the maps: %w; remove %s, unless a newer weir-agent made the maps", err, layoutLink(root))
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("the link %s leads to %q, which is not the number of a layout; remove it, unless a newer weir-agent made the maps", layoutLink(root), text)
	}
	return n, nil
}

// CheckLayout refuses maps of a later layout, which this version would not understand.
func CheckLayout(root bpf.Root) error {
	found, err := PinnedLayout(root)
	if err != nil || found <= Layout {
		return err
	}
	return fmt.Errorf("the maps below %s are of layout %d, made by a newer weir-agent; this one knows layouts up to %d. "+
		"Nothing was changed, and pods keep their programs and policies. Start the newer weir-agent again, or run it once as: "+
		"weir-agent convert --to %d, with the flags of the agent, and then start this one", root.Path, found, Layout, Layout)
}

func writeLayout(root bpf.Root, layout int) error {
	want, link := strconv.Itoa(layout), layoutLink(root)
	if have, err := os.Readlink(link); err == nil && have == want {
		return nil
	}
	next := link + "_new"
	if err := os.Remove(next); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("note the layout of the maps: %w", err)
	}
	if err := errors.Join(os.Symlink(want, next), os.Rename(next, link)); err != nil {
		return fmt.Errorf("note the layout of the maps: %w", err)
	}
	return nil
}
