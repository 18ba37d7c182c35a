package kernel

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"

	"github.com/google/nftables"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// The comments of rules that count without dropping begin so.
const (
	countedSYNs    = "syn to "     // of this node's pods
	countedReplies = "reply from " // to them
)

// Traffic is what the node has counted.
type Traffic struct {
	Drops map[string]uint64 // packets, by reason
	Links map[Link]Exchange
}

// Link is the way of one exit through a gateway, in one family. A filter may break only one address or family.
type Link struct {
	Exit    string
	Gateway string
	Own     bool // this node is the gateway
	IPv6    bool
}

// Exchange counts the packets of local pods on one link.
type Exchange struct{ SYNs, Replies uint64 }

func (r Route) link(f nft.Family) Link {
	return Link{Exit: r.Exit, Gateway: r.Gateway, Own: r.Own, IPv6: f.Bits() == 128}
}

// counter returns the comment of a rule. It has a hash, because the names can be too long for a comment.
func (l Link) counter(kind string) string {
	return fmt.Sprintf("%s%.8x", kind, sha256.Sum256(fmt.Append(nil, l)))
}

func countSYNs(add addRule, r routeMatch) {
	add(r.link(r.family).counter(countedSYNs), isSYN(), isOriginal, count)
}

// countReplies goes by the connection, so that a router's ICMP error counts too.
func (b *builder) countReplies(c *nftables.Chain) {
	replies := b.Chain(table, "replies")
	b.eachRouteBy(replies, replySource, func(add addRule, r routeMatch) {
		add(r.link(r.family).counter(countedReplies), count)
	}, originalSource)

	b.Append(c, "", isReply, hasConnectionMark(ofLocalPod), nft.Exprs{nft.JumpTo(replies)})
}

// Traffic reads the counters.
func (w *Writer) Traffic(ctx context.Context) Traffic {
	counted := w.table.counters(ctx)
	t := Traffic{Drops: counted, Links: map[Link]Exchange{}}
	if w.state != nil {
		for _, l := range w.state.links() {
			t.Links[l] = Exchange{counted[l.counter(countedSYNs)], counted[l.counter(countedReplies)]}
		}
	}

	maps.DeleteFunc(t.Drops, func(comment string, packets uint64) bool {
		return packets == 0 || strings.HasPrefix(comment, countedSYNs) || strings.HasPrefix(comment, countedReplies)
	})
	return t
}

func (s *State) links() (all []Link) {
	for _, g := range s.Groups {
		for _, r := range g.Routes {
			for _, f := range nft.Families {
				all = append(all, r.link(f))
			}
		}
	}
	return all
}
