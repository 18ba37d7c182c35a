package nft

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// Tables lists the tables of all families.
func (c Conn) Tables() (tables []*nftables.Table, err error) {
	err = c.dump(unix.NFT_MSG_GETTABLE, nftables.TableFamilyUnspecified, nil, func(f nftables.TableFamily, a attributes) {
		tables = append(tables, &nftables.Table{Family: f, Name: a.text(unix.NFTA_TABLE_NAME), Flags: uint32(a.number(unix.NFTA_TABLE_FLAGS))})
	})
	return tables, err
}

// Chains lists the chains of a table, or all for the zero table. Only base chains have a type,
// hook, priority and policy.
func (c Conn) Chains(t *nftables.Table) (chains []*nftables.Chain, err error) {
	err = c.dump(unix.NFT_MSG_GETCHAIN, t.Family, nil, func(f nftables.TableFamily, a attributes) {
		chain := &nftables.Chain{Table: &nftables.Table{Family: f, Name: a.text(unix.NFTA_CHAIN_TABLE)}, Name: a.text(unix.NFTA_CHAIN_NAME)}
		if hook := a.nested(unix.NFTA_CHAIN_HOOK); len(hook) > 0 {
			policy := nftables.ChainPolicy(a.number(unix.NFTA_CHAIN_POLICY))
			chain.Type = nftables.ChainType(a.text(unix.NFTA_CHAIN_TYPE))
			chain.Policy = &policy
			chain.Hooknum = nftables.ChainHookRef(nftables.ChainHook(hook.number(unix.NFTA_HOOK_HOOKNUM)))
			chain.Priority = nftables.ChainPriorityRef(nftables.ChainPriority(hook.number(unix.NFTA_HOOK_PRIORITY)))
		}
		if t.Name == "" || t.Name == chain.Table.Name {
			chains = append(chains, chain)
		}
	})
	return chains, err
}

// Callers returns the number of rules and map elements that lead to a chain.
func (c Conn) Callers(t *nftables.Table, chain string) (int, error) {
	uses := 0 // the kernel also counts the chain's own rules
	err := c.dump(unix.NFT_MSG_GETCHAIN, t.Family, nil, func(_ nftables.TableFamily, a attributes) {
		if a.text(unix.NFTA_CHAIN_TABLE) == t.Name && a.text(unix.NFTA_CHAIN_NAME) == chain {
			uses = int(a.number(unix.NFTA_CHAIN_USE))
		}
	})
	if err != nil {
		return 0, err
	}

	rules, err := c.Rules(t, chain)
	return uses - len(rules), err
}

// Sets lists the names of a table's sets and maps, and which of them are anonymous or dynamic.
func (c Conn) Sets(t *nftables.Table) (sets []*nftables.Set, err error) {
	err = c.dump(unix.NFT_MSG_GETSET, t.Family, []string{t.Name}, func(_ nftables.TableFamily, a attributes) {
		flags := a.number(unix.NFTA_SET_FLAGS)
		sets = append(sets, &nftables.Set{
			Table:     t,
			Name:      a.text(unix.NFTA_SET_NAME),
			Anonymous: flags&unix.NFT_SET_ANONYMOUS != 0,
			Dynamic:   flags&unix.NFT_SET_EVAL != 0,
		})
	})
	return sets, err
}

// Elements lists the elements of a set, with Key, IntervalEnd, and the undecoded Val of a map.
func (c Conn) Elements(t *nftables.Table, set string) (elements []nftables.SetElement, err error) {
	err = c.dump(unix.NFT_MSG_GETSETELEM, t.Family, []string{t.Name, set}, func(_ nftables.TableFamily, a attributes) {
		for _, item := range a.nested(unix.NFTA_SET_ELEM_LIST_ELEMENTS) {
			e := parse(item.Data)
			elements = append(elements, nftables.SetElement{
				Key:         e.nested(unix.NFTA_SET_ELEM_KEY).bytes(unix.NFTA_DATA_VALUE),
				IntervalEnd: e.number(unix.NFTA_SET_ELEM_FLAGS)&unix.NFT_SET_ELEM_INTERVAL_END != 0,
				Val:         e.bytes(unix.NFTA_SET_ELEM_DATA),
			})
		}
	})
	return elements, err
}

// Rule is a rule as the kernel has it.
type Rule struct {
	Handle  uint64
	Comment string
	Exprs   []Expr
}

// Expr is one expression of a Rule.
type Expr struct {
	Name    string   // the kernel's; for an extension of iptables "xt NAME"
	Decoded expr.Any // nil unless Weir needs the fields of this kind
	data    []byte
}

// Rules lists the rules of a chain.
func (c Conn) Rules(t *nftables.Table, chain string) (rules []Rule, err error) {
	err = c.dump(unix.NFT_MSG_GETRULE, t.Family, []string{t.Name, chain}, func(f nftables.TableFamily, a attributes) {
		r := Rule{Handle: a.number(unix.NFTA_RULE_HANDLE)}
		// Programs store any bytes here, on which userdata.Get would panic.
		if u := a.bytes(unix.NFTA_RULE_USERDATA); len(u) > 2 && userdata.Type(u[0]) == userdata.TypeComment {
			r.Comment = unix.ByteSliceToString(u[2:])
		}
		for _, e := range a.nested(unix.NFTA_RULE_EXPRESSIONS) {
			decoded := decode(f, parse(e.Data))
			if decoded.Name == "xt comment" { // iptables-restore writes every comment in this form
				r.Comment = parse(decoded.data).text(unix.NFTA_MATCH_INFO)
			}
			r.Exprs = append(r.Exprs, decoded)
		}
		rules = append(rules, r)
	})
	return rules, err
}

// Counters sums the packets that the rules of a chain have counted, by their comments. The table is
// of the family inet.
func (c Conn) Counters(table, chain string) (map[string]uint64, error) {
	rules, err := c.Rules(&nftables.Table{Family: nftables.TableFamilyINet, Name: table}, chain)
	packets := map[string]uint64{}
	for _, r := range rules {
		for _, e := range r.Exprs {
			if counter, is := e.Decoded.(*expr.Counter); is {
				packets[r.Comment] += counter.Packets
			}
		}
	}
	return packets, err
}

func decode(f nftables.TableFamily, a attributes) Expr {
	e := Expr{Name: a.text(unix.NFTA_EXPR_NAME), data: a.bytes(unix.NFTA_EXPR_DATA)}
	switch e.Name {
	case "meta":
		e.Decoded = &expr.Meta{}
	case "payload":
		e.Decoded = &expr.Payload{}
	case "ct":
		e.Decoded = &expr.Ct{}
	case "bitwise":
		e.Decoded = &expr.Bitwise{}
	case "cmp":
		e.Decoded = &expr.Cmp{}
	case "lookup":
		e.Decoded = &expr.Lookup{}
	case "counter":
		e.Decoded = &expr.Counter{}
	case "immediate":
		if parse(e.data).number(unix.NFTA_IMMEDIATE_DREG) == unix.NFT_REG_VERDICT {
			e.Decoded = &expr.Verdict{}
		}
	case "match", "target":
		e.Name = "xt " + parse(e.data).text(unix.NFTA_MATCH_NAME)
		if e.Name == "xt mark" || e.Name == "xt conntrack" {
			info := xt.Unknown(parse(e.data).bytes(unix.NFTA_MATCH_INFO))
			e.Decoded = &expr.Match{Name: parse(e.data).text(unix.NFTA_MATCH_NAME), Info: &info}
			return e
		}
	}

	if e.Decoded != nil && expr.Unmarshal(byte(f), e.data, e.Decoded) != nil {
		e.Decoded = nil
	}
	return e
}
