package wire

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// printed are fields that the stock client prints although its default mask leaves them out.
const printed = "traffic_direction policy_match_type source_names destination_names auth_type " +
	"egress_allowed_by ingress_allowed_by egress_denied_by ingress_denied_by"

// maxMask bounds a mask in bytes, because each part of a path costs a map.
const maxMask = 16 << 10

// mask holds the fields to keep, each with the mask of its own fields. nil keeps all.
type mask map[string]mask

// newMask compiles paths such as source.pod_name. A path that Flow lacks selects nothing,
// because clients know fields that Weir never fills.
func newMask(paths []string) mask {
	if len(paths) == 0 {
		return nil
	}
	if slices.Contains(paths, "event_type") && slices.Contains(paths, "Summary") {
		paths = append(strings.Fields(printed), paths...)
	}
	m := mask{}
	for _, p := range paths {
		m.add(p)
	}
	return m
}

func (m mask) add(path string) {
	for m != nil { // nil: the whole field is kept already
		name, rest, deeper := strings.Cut(path, ".")
		if !deeper {
			m[name] = nil
		} else if _, known := m[name]; !known {
			m[name] = mask{}
		}
		m, path = m[name], rest
	}
}

// apply clears the other fields.
func (m mask) apply(to protoreflect.Message) {
	if m == nil {
		return
	}
	for field, v := range to.Range {
		inner, keep := m[string(field.Name())]
		switch {
		case !keep || inner != nil && field.Message() == nil:
			to.Clear(field)
		case inner == nil:
		case field.IsList():
			for i := range v.List().Len() {
				inner.apply(v.List().Get(i).Message())
			}
		default:
			inner.apply(v.Message())
		}
	}
}
