package history

import "time"

// A receiver takes the lines of a file. A row's ends are given by their places in the order of addEnd.
type receiver interface {
	addEnd(e *End)
	addRow(r *Row, from, to int, until time.Time)
}

type wholeSet struct {
	Set
	numbered []*End
}

func (w *wholeSet) addEnd(e *End) { w.numbered = append(w.numbered, w.Intern(e)) }

func (w *wholeSet) addRow(r *Row, from, to int, _ time.Time) {
	r.From, r.To = w.numbered[from], w.numbered[to]
	w.Add(*r)
}

// filling adds rows to a table. Any later row may use any end, but the ends alone may exceed the table's bytes.
// So from time to time it lets go of those that the table no longer has, and their further rows count as dropped.
type filling struct {
	table    *Table
	numbered []*End // nil: let go
	bytes    int    // of the ends since that last happened
}

func (f *filling) addEnd(e *End) {
	f.numbered = append(f.numbered, f.table.set.Intern(e))
	f.bytes += e.bytes()
}

func (f *filling) addRow(r *Row, from, to int, until time.Time) {
	t := f.table
	r.From, r.To = f.numbered[from], f.numbered[to]
	if r.From == nil || r.To == nil {
		t.dropped++
	} else {
		t.Add(*r, until)
	}

	if t.Bytes == 0 || f.bytes <= t.Bytes/2 {
		return
	}
	t.trim()
	t.rebuild(t.set.rows)
	f.bytes = 0
	for i, e := range f.numbered {
		if e != nil {
			f.numbered[i] = t.set.own(e)
		}
	}
}
