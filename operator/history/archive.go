package history

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	// A fold rewrites all archives, so it waits for an hour or for several nodes. Answers include them meanwhile.
	foldAfter = time.Hour
	foldNodes = 32

	maxFoldBytes = 16 << 20 // of the heap
	maxIntervals = 4000     // of the nodes in one archive, so that most of it is left for rows
	day          = 24 * time.Hour
)

// parts has what is added to each archive.
type parts [copies.Archives]history.Record

func (p *parts) of(key string) *history.Record {
	return &p[crc32.ChecksumIEEE([]byte(key))%copies.Archives]
}

// add puts equal rows of all nodes, and those of all runs of a Job, into the same archive.
func (p *parts) add(record *history.Record) {
	for _, n := range record.Nodes {
		part := p.of(n.Node)
		part.Nodes = append(part.Nodes, n)
	}
	for _, r := range record.Rows() {
		p.of(fmt.Sprintln(r.From.Namespace(), r.To.Namespace(), r.Port)).Add(*r)
	}
}

func (p *parts) bytes() (sum int) {
	for i := range p {
		sum += p[i].Bytes()
	}
	return sum
}

func (k *Keeper) foldIfDue(ctx context.Context, ofNodes []summary) error {
	now := k.Now()
	departed := slices.DeleteFunc(slices.Clone(ofNodes), func(o summary) bool { return o.Spec.Left.IsZero() })
	hasWaited := slices.ContainsFunc(departed, func(o summary) bool { return now.Sub(o.Spec.Left) >= foldAfter })
	if !hasWaited && len(departed) < foldNodes && now.Sub(k.expiredAt) < day {
		return nil
	}

	added, folded, err := k.readDeparted(ctx, departed)
	if err != nil {
		return err
	}
	for i := range added {
		if err := k.updateArchive(ctx, copies.ArchiveName(i), &added[i]); err != nil {
			return err
		}
	}
	k.expiredAt = now

	for _, object := range folded {
		if err := k.objects.Delete(ctx, object); err != nil {
			return err
		}
	}
	return nil
}

// readDeparted reads as many objects as one fold can take.
func (k *Keeper) readDeparted(ctx context.Context, departed []summary) (added *parts, folded []copies.Object, err error) {
	added = &parts{}
	for _, o := range departed[:min(len(departed), 8*foldNodes)] {
		object, err := k.objects.Get(ctx, o.Name)
		if err != nil {
			return nil, nil, err
		}
		if object.Spec.Left.IsZero() { // its agent has just come back
			continue
		}

		record, err := object.AsDeparted(object.Spec.Left)
		if errors.Is(err, history.ErrNewer) { // the coverage has any other error
			return nil, nil, fmt.Errorf("read the copy of node %s: %w", o.Name, err)
		}
		added.add(record)
		folded = append(folded, copies.Object{ObjectMeta: object.ObjectMeta})

		if added.bytes() > maxFoldBytes {
			break
		}
	}
	return added, folded, nil
}

// updateArchive adds a record to an archive, and removes what has expired.
func (k *Keeper) updateArchive(ctx context.Context, name string, added *history.Record) error {
	object, err := k.objects.Get(ctx, name)
	if err != nil {
		return err
	}

	now := k.Now().UTC()
	archive, err := copies.Unpack(object.Copy.Record)
	if errors.Is(err, history.ErrNewer) {
		return fmt.Errorf("read %s: %w", name, err)
	} else if err != nil {
		archive.Nodes = append(archive.Nodes, copies.Loss(now, fmt.Sprintf("the rows in %s are lost: %v", name, err)))
	}

	for _, r := range added.Rows() {
		archive.Add(*r)
	}
	begin := now.Truncate(day).AddDate(0, 0, -k.days)
	archive.Set = archive.Where(func(r *history.Row) bool { return r.IsSelected(begin, "") })
	archive.Nodes = recentNodes(append(archive.Nodes, added.Nodes...), begin)

	text, err := copies.Pack(archive, object.Spec.MaxBytes, func(nodes []history.Coverage, dropped uint64) []history.Coverage {
		return append(nodes, copies.Loss(now, name+" had no room for "+spell.Count(int(dropped), "row")+"; keep them with relay.historyClaim"))
	})
	if len(archive.Nodes)+len(archive.Rows()) == 0 {
		text = ""
	}
	if err != nil || text == object.Copy.Record {
		return err
	}

	object.Copy.Record = text
	_, err = k.objects.Update(ctx, object)
	return err
}

// recentNodes forgets what was before a time. If too many nodes remain, one gap stands for the oldest.
func recentNodes(nodes []history.Coverage, begin time.Time) (recent []history.Coverage) {
	intervals := 0
	for _, n := range copies.NewestFirst(nodes) {
		n.Forget(begin)
		if n.Left.Before(begin) || (len(n.Watched) == 0 && n.Problem == "") {
			continue
		}

		intervals += max(1, len(n.Watched))
		if intervals > maxIntervals {
			return append(recent, copies.Loss(n.Left, "too many nodes have left to say what the earliest of them recorded"))
		}
		recent = append(recent, n)
	}
	return recent
}
