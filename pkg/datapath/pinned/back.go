package pinned

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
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

// Convert gives the pinned maps a former layout, so that an agent which knows no later
// one can start. Programs that run go on with the maps that they know, and share their
// connections with those that the other agent loads. No agent may run. It may be called
// again after it was interrupted. Call loader.RemoveFastPath first.
func Convert(root bpf.Root, s Sizes, to int) error {
	found, err := PinnedLayout(root)
	if err != nil {
		return err
	}
	if to < 1 || to > Layout {
		return fmt.Errorf("layout %d is not known; this weir-agent knows 1 to %d", to, Layout)
	}
	if found > Layout {
		return CheckLayout(root)
	}
	if to > found {
		return fmt.Errorf("the maps are of layout %d; to convert them to layout %d, start this weir-agent", found, to)
	}
	if _, err := os.Lstat(layoutLink(root)); to == Layout || errors.Is(err, os.ErrNotExist) {
		return nil // they have it; during a conversion to layout 1 the link is there
	}
	if to == 2 {
		return writeLayout(root, to)
	}
	return toLayout1(root, s)
}

// toLayout1 replaces first the policies and then the words that name them: if that is
// interrupted, an agent of layout 1 does not know the words and replaces both, and so does
// one of now, because the root says layout 1 from the beginning.
func toLayout1(root bpf.Root, s Sizes) error {
	if err := writeLayout(root, 1); err != nil {
		return err
	}
	for _, f := range []ctmap.Family{ctmap.IPv4, ctmap.IPv6} {
		if err := ctmap.ToLayout1(root, f); err != nil {
			return err
		}
	}
	config := lxcmap.ConfigSpec1()
	policies, err := policymap.Convert(root, s.Policies.Slots, nil, true, func(bool) error { return nil })
	if err != nil {
		return err
	}
	if _, err := replaceConfig(root, config, []bpf.Layout{lxcmap.ToLayout1()}, policies == nil || policies.Aside == ""); err != nil {
		return err
	}
	return os.Remove(layoutLink(root))
}
