package history

import (
	"hash/maphash"
	"slices"
)

var seed = maphash.MakeSeed()

// Set holds each key once. Equal ends of its rows are the same pointer. The zero value is empty.
type Set struct {
	// Keys would take half as much memory as the rows, so these two maps go by hash. A collision takes the next number.
	ends      map[uint64]*End
	positions map[uint64]int // in rows

	known map[*End]bool // the values of ends
	rows  []*Row
	bytes int
}

func (e *End) hash() uint64 {
	sum := maphash.Comparable(seed, e.Prefix) ^ maphash.String(seed, e.Workload)
	for _, list := range [][]string{e.Labels, e.Omitted, e.Names} {
		for _, text := range list {
			sum = 31*sum + maphash.String(seed, text)
		}
	}
	return sum
}

// Hash is equal for equal keys of any sets, within one process.
func (k Key) Hash() uint64 {
	ends := [2]uint64{k.From.hash(), k.To.hash()}
	k.From, k.To = nil, nil
	return maphash.Comparable(seed, ends) ^ maphash.Comparable(seed, k)
}

func (e *End) equal(o *End) bool {
	return e.Workload == o.Workload && e.Prefix == o.Prefix && e.Forwarded == o.Forwarded && e.Anonymous == o.Anonymous &&
		slices.Equal(e.Labels, o.Labels) && slices.Equal(e.Omitted, o.Omitted) && slices.Equal(e.Names, o.Names)
}

// Intern returns the set's own copy of an end. Add is quicker with such ends.
func (s *Set) Intern(e *End) *End {
	if s.known[e] {
		return e
	}

	if s.ends == nil {
		s.ends = map[uint64]*End{}
		s.known = map[*End]bool{}
		s.positions = map[uint64]int{}
	}

	for hash := e.hash(); ; hash++ {
		own := s.ends[hash]
		if own == nil {
			s.ends[hash] = e
			s.known[e] = true
			s.bytes += e.bytes()
			return e
		}
		if own.equal(e) {
			return own
		}
	}
}

// own returns the set's copy of an end, or nil.
func (s *Set) own(e *End) *End {
	for hash := e.hash(); ; hash++ {
		if own := s.ends[hash]; own == nil || own.equal(e) {
			return own
		}
	}
}

// find returns the row of a key with interned ends, or nil, and its place in positions.
func (s *Set) find(k Key) (*Row, uint64) {
	for hash := maphash.Comparable(seed, k); ; hash++ {
		i, taken := s.positions[hash]
		if !taken {
			return nil, hash
		}
		if s.rows[i].Key == k {
			return s.rows[i], hash
		}
	}
}

// Add merges a row into the set. It replaces rows and never changes one, so sets can share them.
func (s *Set) Add(r Row) {
	r.From, r.To = s.Intern(r.From), s.Intern(r.To)
	if known, hash := s.find(r.Key); known != nil {
		r.Merge(known)
		s.rows[s.positions[hash]] = &r
	} else {
		s.positions[hash] = len(s.rows)
		s.rows = append(s.rows, &r)
		s.bytes += r.bytes()
	}
}

// setOf shares rows that have distinct keys and the ends of one set.
func setOf(rows []*Row) Set {
	s := Set{rows: rows}
	for i, r := range rows {
		s.Intern(r.From)
		s.Intern(r.To)
		_, hash := s.find(r.Key)
		s.positions[hash] = i
		s.bytes += r.bytes()
	}
	return s
}

// Bytes estimates what the set takes of the heap, if it shares nothing.
func (s *Set) Bytes() int { return s.bytes }

// Rows returns the rows, which a later Add may replace.
func (s *Set) Rows() []*Row { return slices.Clip(s.rows) }

// Where returns the rows that meet a condition, which both sets then share.
func (s *Set) Where(meets func(*Row) bool) Set {
	return setOf(slices.DeleteFunc(slices.Clone(s.rows), func(r *Row) bool { return !meets(r) }))
}
