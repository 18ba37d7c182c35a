package attach

import (
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

func moveAll(t testing.TB, index int, tcx bool) (hooks int) {
	t.Helper()
	defer func() {
		if done, err := Moved(index, tcx); !done || err != nil {
			t.Errorf("moved: %t, %v", done, err)
		}
	}()
	for {
		moved, err := Move(index, tcx)
		if err != nil {
			t.Fatal(err)
		}
		if !moved {
			return hooks
		}
		hooks++
	}
}

// pair loads the two programs of an endpoint.
func pair(t testing.TB, hits *ebpf.Map) (from, to counter) {
	t.Helper()
	return newCounter(t, "weir_from_container", hits, pass), newCounter(t, "weir_to_container", hits, pass)
}

// is fails unless the programs run on both hooks of a link, by TCX or by filters alone.
func is(t testing.TB, index int, tcx bool, from, to counter) {
	t.Helper()
	if a, err := Query(index); err != nil || a != (Attached{from.id(t), to.id(t)}) {
		t.Errorf("attached %d and %d, found %+v, %v", from.id(t), to.id(t), a, err)
	}
	for _, h := range hooks() {
		ours, _, err := filters(index, h)
		if err != nil {
			t.Fatal(err)
		}
		programs, _, err := onTCX(index, h)
		if err != nil {
			t.Fatal(err)
		}
		want := []int{1, 0}
		if tcx {
			want = []int{0, 1}
		}
		if got := []int{len(ours), len(programs)}; !slices.Equal(got, want) {
			t.Errorf("%s hook: %d filters and %d programs on TCX, want %v", h.name, got[0], got[1], want)
		}
	}
}

func TestAMovedLinkIsTreatedAsAnyOther(t *testing.T) {
	testutils.Kernel(t)
	index, _ := veth(t)
	hits := newHits(t)
	if n := moveAll(t, index, true) + moveAll(t, index, false); n != 0 {
		t.Errorf("%d hooks without a program were moved", n)
	}
	by := false
	for _, tcx := range []bool{true, false, true} {
		var from, to counter
		for range 2 {
			from, to = pair(t, hits)
			if err := Attach(index, from, to); err != nil {
				t.Fatal(err)
			}
			is(t, index, by, from, to)
		}
		if n := moveAll(t, index, tcx); n != 2 {
			t.Errorf("%d hooks were moved", n)
		}
		by = tcx
		is(t, index, by, from, to)
	}
	for range 2 {
		if err := Detach(index); err != nil {
			t.Fatal(err)
		}
		if a, err := Query(index); err != nil || a != (Attached{}) {
			t.Errorf("after the clean-up: %+v, %v", a, err)
		}
	}
	if hasClsact(t, index) {
		t.Error("clsact is left")
	}
}

// A move takes the program that runs, and a build may replace it at any moment.
func TestAMoveNeverBringsBackWhatABuildReplaced(t *testing.T) {
	env := testutils.Kernel(t)
	index, _ := veth(t)
	hits := newHits(t)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		env.Do(t, func() {
			for tcx := true; ; tcx = !tcx {
				for range 2 {
					if _, err := Move(index, tcx); err != nil {
						t.Error(err)
					}
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}()
	var pairs [2][2]counter
	for i := range pairs {
		pairs[i][0], pairs[i][1] = pair(t, hits)
	}
	for i := range testmode.Size(150, 500) {
		from, to := pairs[i%2][0], pairs[i%2][1]
		if err := Attach(index, from, to); err != nil {
			t.Error(err)
		}
		if a, err := Query(index); err != nil || a != (Attached{from.id(t), to.id(t)}) {
			t.Errorf("build %d: attached %d and %d, found %+v, %v", i, from.id(t), to.id(t), a, err)
			break
		}
	}
	close(stop)
	<-stopped
}

// An agent that is killed between two steps of a move leaves our program on both, or one
// hook moved and the other not. The next build and the next move know what counts.
func TestAMoveThatDidNotEndIsFinished(t *testing.T) {
	testutils.Kernel(t)
	for _, tcx := range []bool{true, false} {
		index, _ := veth(t)
		hits := newHits(t)
		from, to := pair(t, hits)
		if err := Attach(index, from, to); err != nil {
			t.Fatal(err)
		}
		attachTCX(t, index, ingress(), from) // and the filter is still there
		if a, err := Query(index); err != nil || a != (Attached{from.id(t), to.id(t)}) {
			t.Errorf("half moved: %+v, %v", a, err)
		}
		from, to = pair(t, hits) // the filter keeps the former one
		if err := Attach(index, from, to); err != nil {
			t.Fatal(err)
		}
		if a, err := Query(index); err != nil || a != (Attached{from.id(t), to.id(t)}) {
			t.Errorf("built anew: attached %d and %d, found %+v, %v", from.id(t), to.id(t), a, err)
		}
		moveAll(t, index, tcx)
		is(t, index, tcx, from, to)
		attachTCX(t, index, egress(), newCounter(t, "weir_again", hits, pass))
		if err := Detach(index); err != nil {
			t.Fatal(err)
		}
		if a, err := Query(index); err != nil || a != (Attached{}) || hasClsact(t, index) {
			t.Errorf("after the clean-up: %+v, %v", a, err)
		}
		if err := netlink.LinkDel(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index}}); err != nil {
			t.Fatal(err)
		}
	}
}

func attachTCX(t testing.TB, index int, h hook, p counter) {
	t.Helper()
	if err := link.RawAttachProgram(link.RawAttachProgramOptions{Target: index, Program: p.Program, Attach: h.tcx}); err != nil {
		t.Fatal(err)
	}
}

// Those who were there before the move see packets before ours and after it; nothing of
// them is taken away.
func TestProgramsOfOthersKeepTheirPlaceOnTCX(t *testing.T) {
	testutils.Kernel(t)
	index, _ := veth(t)
	hits := newHits(t)
	other := newCounter(t, "someone", hits, pass)
	attachTCX(t, index, ingress(), other)
	linked, err := link.AttachTCX(link.TCXOptions{Interface: index, Program: newCounter(t, "weir_of_another", hits, pass).Program, Attach: ebpf.AttachTCXIngress})
	if err != nil {
		t.Fatal(err)
	}
	defer linked.Close()
	list := func() (ids []uint32) {
		found, err := link.QueryPrograms(link.QueryOptions{Target: index, Attach: ebpf.AttachTCXIngress})
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range found.Programs {
			ids = append(ids, uint32(p.ID))
		}
		return ids
	}
	before := list()
	from, to := pair(t, hits)
	if err := Attach(index, from, to); err != nil {
		t.Fatal(err)
	}
	moveAll(t, index, true)
	is(t, index, true, from, to)
	if now := list(); !slices.Equal(now, append(slices.Clone(before), from.id(t))) {
		t.Errorf("TCX runs %v, before the move %v, ours is %d", now, before, from.id(t))
	}
	if err := Detach(index); err != nil {
		t.Fatal(err)
	}
	if now := list(); !slices.Equal(now, before) {
		t.Errorf("TCX runs %v after the clean-up, before %v", now, before)
	}
}

// A kernel without TCX refuses its hooks as this one refuses a hook that it does not know.
func TestWithoutTCXThereAreFilters(t *testing.T) {
	testutils.Kernel(t)
	index, _ := veth(t)
	from, _ := pair(t, newHits(t))
	h := ingress()
	h.tcx = 9999
	if _, err := addClsact(index); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := replace(index, h, from); err != nil {
			t.Fatal(err)
		}
	}
	if programs, known, err := onTCX(index, h); len(programs) != 0 || known || err != nil {
		t.Errorf("programs %v, TCX is known %t, %v", programs, known, err)
	}
	if id, err := runs(index, h); err != nil || uint32(id) != from.id(t) {
		t.Errorf("program %d runs, attached %d, %v", id, from.id(t), err)
	}
}
