package history

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
)

const (
	roomOfInherited    = 64 << 10 // as in the CRD
	maxInheritedDenied = 1 << 20  // bytes of the heap
)

// handOverAndFold keeps that order, because a fold deletes the objects whose denials are handed over.
func (k *Keeper) handOverAndFold(ctx context.Context, ofNodes []summary, present map[string]bool) error {
	if err := k.handOver(ctx, ofNodes, present); err != nil {
		return err
	}
	return k.foldIfDue(ctx, ofNodes)
}

// handOver gives the denials of the last hour from the departed nodes to one present node, and takes them back when they have expired.
func (k *Keeper) handOver(ctx context.Context, ofNodes []summary, present map[string]bool) error {
	heir, found := heirAmong(ofNodes, present)
	if !found {
		return nil
	}

	departed := map[string]string{}
	for _, o := range ofNodes {
		if !o.Spec.Left.IsZero() {
			departed[o.Name] = o.ResourceVersion
		}
	}
	unhanded := maps.Clone(departed)
	maps.DeleteFunc(unhanded, func(name, version string) bool { return k.handed[name] == version })

	hasExpired := heir.Spec.Inherited != "" && k.Now().Sub(k.handedAt) > history.DenialLifetime
	if len(unhanded) == 0 && !hasExpired {
		return nil
	}

	if err := k.addToHeir(ctx, heir.Name, slices.Sorted(maps.Keys(unhanded))); err != nil {
		return err
	}
	k.handed, k.handedAt = departed, k.Now()
	return nil
}

// heirAmong returns the present node that has inherited before, or else the first one.
func heirAmong(ofNodes []summary, present map[string]bool) (heir summary, found bool) {
	candidates := slices.DeleteFunc(slices.Clone(ofNodes), func(o summary) bool { return !present[o.Name] || !o.Spec.Left.IsZero() })
	if len(candidates) == 0 {
		return heir, false
	}

	slices.SortFunc(candidates, func(a, b summary) int { return strings.Compare(a.Name, b.Name) })
	former := slices.IndexFunc(candidates, func(o summary) bool { return o.Spec.Inherited != "" })
	return candidates[max(former, 0)], true
}

func (k *Keeper) addToHeir(ctx context.Context, name string, departed []string) error {
	heir, err := k.objects.Get(ctx, name)
	if err != nil {
		return err
	}

	now := k.Now()
	recent := &history.Record{}
	add := func(text string) {
		record, _ := copies.Unpack(text) // an answer names a damaged copy
		for _, r := range record.Rows() {
			if now.Sub(r.Last) <= history.DenialLifetime {
				recent.Add(*r)
			}
		}
		recent = recent.UnreviewedDenials(maxInheritedDenied)
	}

	add(heir.Spec.Inherited)
	for _, node := range departed {
		object, err := k.objects.Get(ctx, node)
		if err != nil {
			return err
		}
		add(object.Spec.Inherited)
		add(object.Copy.Record)
	}

	text := ""
	if len(recent.Rows()) > 0 {
		text, err = copies.Pack(recent, roomOfInherited, copies.AsLostEvents)
	}
	if err != nil || text == heir.Spec.Inherited {
		return err
	}
	_, err = k.objects.Patch(ctx, copies.Object{ObjectMeta: heir.ObjectMeta}, "spec", map[string]any{"inherited": text})
	return err
}
