package conditions

import (
	"context"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/health"
)

// outgoingChains has the next step for each chain that drops packets as they leave the node. Any
// stranger can move the counters of the other chains; node-sources and encryption-closed report
// the nodes whose packets these drop.
var outgoingChains = map[string]string{
	"tunnel":        "a pod or process sends UDP to the port of Weir's tunnel; give it another port, or change tunnel-port",
	"plaintext_out": "a route leads past the encryption; compare ip route and ip rule with weir encryption status",
}

// ruleName stands for the rules of both families.
type ruleName struct{ chain, comment string }

type ruleState struct {
	counter uint64
	streak
}

// tableRules follows the counters of the nftables table.
type tableRules map[ruleName]*ruleState

func readCounters(ctx context.Context) (map[ruleName]uint64, error) {
	counters := map[ruleName]uint64{}
	err := nft.With(ctx, func(c nft.Conn) error {
		for chain := range outgoingChains {
			packets, err := c.Counters("weir", chain)
			if err != nil {
				return err
			}
			for comment, n := range packets {
				counters[ruleName{chain, comment}] = n
			}
		}
		return nil
	})
	return counters, err
}

func (t tableRules) update(counters map[ruleName]uint64, now time.Time) {
	for name, n := range counters {
		if r := t[name]; r == nil {
			t[name] = &ruleState{}
		} else if n > r.counter { // it falls when the table is written again
			r.add(n-r.counter, now)
		}
		t[name].counter = n
	}
}

func (t tableRules) warnings(now time.Time) (out []health.Warning) {
	for name, r := range t {
		if r.lasts(now) {
			out = append(out, health.Warning{
				Subject: name.comment,
				Breaks:  health.BreaksPods,
				Since:   r.first,
				Text: fmt.Sprintf("Weir keeps dropping packets that leave this node: at least %d, by the rule %q of its nftables table",
					r.packets, name.comment),
				Next: fmt.Sprintf("%s; nft list chain %s %s shows the rule", outgoingChains[name.chain], ruleset.Table, name.chain),
			})
		}
	}
	return out
}
