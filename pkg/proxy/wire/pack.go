package wire

import (
	"encoding"
	"encoding/binary"
	"errors"
	"strings"
)

// packing is the version of the binary form of access records. Raise it with each change of
// packAccess. As JSON, the record of a DNS query costs a quarter of all the work for it.
const packing = 2

// packer appends values to data, or takes them from it, so that one function describes the
// layout for both directions.
type packer struct {
	data        []byte
	reading, ok bool
}

func pack(log []Access) []byte {
	p := packer{data: make([]byte, 0, 128*len(log)), ok: true}
	list(&p, &log, packAccess)
	return p.data
}

func unpack(data []byte) (log []Access, err error) {
	p := packer{data: data, reading: true, ok: true}
	if list(&p, &log, packAccess); !p.ok || len(p.data) > 0 {
		return nil, errors.New("the access records are damaged")
	}
	return log, nil
}

func packAccess(p *packer, a *Access) {
	short(p, &a.Time)
	short(p, &a.Source)
	short(p, &a.Destination)
	flag(p, &a.UDP)
	number(p, &a.SourceIdentity)
	number(p, &a.DestinationIdentity)
	number(p, &a.Endpoint)
	flag(p, &a.Ingress)
	number(p, &a.Rule)
	text(p, &a.Verdict)
	text(p, &a.Reason)
	number(p, &a.Latency)
	if h := optional(p, &a.HTTP); h != nil {
		text(p, &h.Protocol)
		text(p, &h.Method)
		text(p, &h.Host)
		text(p, &h.Path)
		number(p, &h.Status)
		list(p, &h.Mismatches, text)
	}
	if d := optional(p, &a.DNS); d != nil {
		text(p, &d.Name)
		text(p, &d.Type)
		number(p, &d.RCode)
		list(p, &d.CNAMEs, text)
		list(p, &d.Addrs, short)
		number(p, &d.TTL)
		number(p, &d.Held)
	}
	if t := optional(p, &a.TLS); t != nil {
		text(p, &t.ServerName)
		flag(p, &t.ECH)
	}
}

func number[T ~int | ~int64 | ~uint16 | ~uint32](p *packer, v *T) {
	if !p.reading {
		p.data = binary.AppendUvarint(p.data, uint64(*v))
		return
	}
	value, n := binary.Uvarint(p.data)
	*v, p.data, p.ok = T(value), p.data[max(n, 0):], p.ok && n > 0
}

// length writes and returns n, or reads a length that the rest of the data can hold.
func (p *packer) length(n int) int {
	if number(p, &n); p.reading && (!p.ok || n < 0 || n > len(p.data)) {
		p.ok = false
		return 0
	}
	return n
}

func (p *packer) take() (value []byte) {
	n := p.length(0)
	value, p.data = p.data[:n], p.data[n:]
	return value
}

func flag(p *packer, v *bool) {
	n := 0
	if *v {
		n = 1
	}
	if number(p, &n); p.reading {
		*v = n != 0
	}
}

// text reads valid UTF-8, as JSON does: a query string may have any bytes.
func text[T ~string](p *packer, v *T) {
	if p.reading {
		*v = T(strings.ToValidUTF8(string(p.take()), "\uFFFD"))
		return
	}
	p.length(len(*v))
	p.data = append(p.data, *v...)
}

// short packs a time or an address, whose binary form has less than 128 bytes.
func short[T interface {
	encoding.BinaryAppender
	encoding.BinaryUnmarshaler
}](p *packer, v T) {
	if p.reading {
		err := v.UnmarshalBinary(p.take())
		p.ok = p.ok && err == nil
	} else if data, err := v.AppendBinary(append(p.data, 0)); err == nil { // otherwise unpack fails
		data[len(p.data)] = byte(len(data) - len(p.data) - 1)
		p.data = data
	}
}

func optional[T any](p *packer, v **T) *T {
	present := *v != nil
	if flag(p, &present); present && p.reading {
		*v = new(T)
	}
	return *v
}

func list[T any](p *packer, v *[]T, each func(*packer, *T)) {
	if n := p.length(len(*v)); p.reading && n > 0 {
		*v = make([]T, n)
	}
	for i := range *v {
		each(p, &(*v)[i])
	}
}
