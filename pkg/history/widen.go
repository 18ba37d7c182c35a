package history

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"strings"
)

// A dimension is a part of the key that can have too many values.
type dimension struct {
	limit int // of the rows that differ only in it
	// widen leaves some detail, from 0 (none) to maxDetail. It never narrows a key. New ends belong to the set.
	widen func(s *Set, k Key, detail int) Key
	// split, if there is one, says the same as too many rows, perhaps in fewer.
	split func(s *Set, rows []*Row) []*Row
}

const maxDetail = 4

var dimensions = []dimension{
	{limit: 64, widen: widenRequest},
	{limit: 64, widen: widenNames, split: splitNames},
	{limit: 64, widen: widenPort},
	{limit: 256, widen: widenAddresses},
	{limit: 4096, widen: widenAll},
}

// widen applies the limit of each dimension, divided by a number.
func (t *Table) widen(rows []*Row, divisor int) []*Row {
	for _, d := range dimensions {
		d.limit /= divisor
		if len(rows) <= d.limit {
			continue
		}

		groups := groupBy(rows, func(r *Row) uint64 { return maphash.Comparable(seed, d.widen(&t.set, r.Key, 0)) })
		for i, group := range groups {
			if len(group) > d.limit && d.split != nil {
				group = d.split(&t.set, group)
			}
			if len(group) > d.limit {
				group = d.reduce(&t.set, group)
			}
			groups[i] = group
		}
		rows = slices.Concat(groups...)
	}
	return rows
}

// reduce leaves at most half the limit. It takes the most detail that allows this, and merges the
// fullest ranges first, so that the rows beside the noise stay exact.
func (d dimension) reduce(s *Set, rows []*Row) []*Row {
	for detail := maxDetail; ; detail-- {
		ranges := groupBy(rows, func(r *Row) Key { return d.widen(s, r.Key, detail) })
		if len(ranges) > d.limit/2 && detail > 0 {
			continue
		}

		for i, left := len(ranges)-1, len(rows); i >= 0 && left > d.limit/2; i-- {
			merged := *ranges[i][0]
			merged.Key = d.widen(s, merged.Key, detail)
			for _, r := range ranges[i] {
				merged.Merge(r)
			}
			left -= len(ranges[i]) - 1
			ranges[i] = []*Row{&merged}
		}
		return slices.Concat(ranges...)
	}
}

// widenAll is for noise in several dimensions at once, such as random ports of random addresses.
func widenAll(s *Set, k Key, detail int) Key {
	k = widenRequest(s, k, detail)
	k = widenNames(s, k, detail)
	k = widenPort(s, k, detail)
	return widenAddresses(s, k, detail)
}

func widenPort(_ *Set, k Key, detail int) Key {
	mask := [...]uint16{65535, 4095, 1023, 127, 15}[detail]
	if k.Protocol.HasPorts() {
		k.Port, k.LastPort = max(1, k.Port&^mask), max(k.Port, k.LastPort)|mask
	}
	return k
}

func widenAddresses(s *Set, k Key, detail int) Key {
	length := [...]int{0, 8, 16, 20, 24}[detail]
	if k.IPv6 {
		length = [...]int{0, 16, 32, 48, 64}[detail]
	}

	widen := func(e *End) *End {
		if e.Prefix.Bits() <= length {
			return e
		}
		return s.Intern(&End{Labels: reserved(e.Labels), Prefix: netip.PrefixFrom(e.Prefix.Addr(), length).Masked()})
	}
	k.From, k.To = widen(k.From), widen(k.To)
	return k
}

func widenNames(s *Set, k Key, detail int) Key {
	if len(k.To.Names) == 0 {
		return k
	}
	if pattern := domainOf(k.To.Names[0], detail); pattern != k.To.Names[0] {
		k.To = s.Intern(&End{Labels: reserved(k.To.Labels), Names: []string{pattern}})
	}
	return k
}

// splitNames returns a row for each name. A few names that share an address occur in many combinations.
func splitNames(s *Set, rows []*Row) (split []*Row) {
	if !slices.ContainsFunc(rows, func(r *Row) bool { return len(r.To.Names) > 1 }) {
		return rows
	}

	byName := map[string]*Row{}
	for _, r := range rows {
		for _, name := range r.To.Names {
			if strings.Contains(name, "*") && len(r.To.Names) > 1 {
				continue // a pod's text in a row of 0.4.0, which alone might pass for a pattern
			}
			if byName[name] == nil {
				own := *r
				own.To = s.Intern(&End{Labels: reserved(r.To.Labels), Names: []string{name}})
				byName[name] = &own
				split = append(split, &own)
			}
			byName[name].Merge(r)
		}
	}
	return split
}

func reserved(labels []string) []string {
	return slices.DeleteFunc(slices.Clone(labels), func(l string) bool { return !strings.HasPrefix(l, "reserved:") })
}

// domainOf returns a pattern with the last detail+1 labels of a name, or the name if it has no more.
// An asterisk that a pod has sent does not get into a pattern.
func domainOf(name string, detail int) string {
	if detail == 0 {
		return "*"
	}

	parts := strings.Split(name, ".")
	domain := strings.Join(parts[max(0, len(parts)-detail-1):], ".")
	if domain == name || strings.Contains(domain, "*") {
		return name
	}
	return "**." + domain
}

func widenRequest(_ *Set, k Key, detail int) Key {
	switch q := &k.Request; {
	case q.Protocol == "":
	case detail == 0:
		q.Method = ""
		q.Name, q.Path = "", ""
		q.Widened = true
	case q.Protocol == "HTTP":
		if parts := strings.SplitAfterN(q.Path, "/", detail+1); len(parts) > detail {
			q.Path = strings.Join(parts[:detail], "")
			q.Widened = true
		}
	default:
		if pattern := domainOf(q.Name, detail); pattern != q.Name {
			q.Name = pattern
			q.Widened = true
		}
	}
	return k
}

// shortened bounds the texts that a client chooses.
func (q Request) shortened() Request {
	const maxText = 256
	if len(q.Method)+len(q.Name) > maxText {
		q.Method, q.Name = "", ""
		q.Widened = true
	}
	if len(q.Path) > maxText {
		q.Path = strings.ToValidUTF8(q.Path[:maxText], "")
		q.Widened = true
	}
	return q
}
