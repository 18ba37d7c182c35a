package wire

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/identity"
)

// Filters converts filters for a request.
func Filters(allow, deny []flow.Filter) *flowv1.Filters {
	convert := func(list []flow.Filter) (out []*flowv1.Filter) {
		for _, f := range list {
			m := &flowv1.Filter{Fields: map[string]*flowv1.Values{}}
			for name, values := range f {
				m.Fields[name] = &flowv1.Values{Values: values}
			}
			out = append(out, m)
		}
		return out
	}
	return &flowv1.Filters{Allow: convert(allow), Deny: convert(deny)}
}

// Compile compiles the filters of a request; nil selects all flows. If the request passes a
// relay, identity numbers that hold only on one node are refused.
func Compile(m *flowv1.Filters, relayed bool) (func(*flow.Flow) bool, error) {
	convert := func(list []*flowv1.Filter) (out []flow.Filter) {
		for _, m := range list {
			f := flow.Filter{}
			for name, v := range m.GetFields() {
				f[name] = v.GetValues()
			}
			out = append(out, f)
		}
		return out
	}
	return compile(convert(m.GetAllow()), convert(m.GetDeny()), relayed)
}

func compile(allow, deny []flow.Filter, relayed bool) (func(*flow.Flow) bool, error) {
	for _, f := range slices.Concat(allow, deny) {
		for _, v := range slices.Concat(f["identity"], f["source_identity"], f["destination_identity"]) {
			if n, _ := strconv.ParseUint(v, 10, 32); relayed && n >= uint64(identity.MinimalNumericIdentity) {
				return nil, fmt.Errorf("a relay cannot filter by the identity %s, because each node has its own numbers; filter by labels", v)
			}
		}
	}
	return flow.CompileFilters(allow, deny)
}

// stockFilters converts the filters of the Observer API. The fields keep their names.
func stockFilters(list []*flowpb.FlowFilter) (out []flow.Filter, err error) {
	for _, m := range list {
		f := flow.Filter{}
		unknown := m.ProtoReflect().GetUnknown()
		for field, values := range m.ProtoReflect().Range {
			name := string(field.Name())
			for i := range values.List().Len() {
				v := values.List().Get(i)
				if field.Message() != nil && len(unknown) == 0 {
					unknown = v.Message().GetUnknown()
				}
				f[name] = append(f[name], valueText(field, v))
			}
		}
		if len(unknown) > 0 {
			number, _, _ := protowire.ConsumeTag(unknown)
			return nil, fmt.Errorf("the filter field with the number %d is not supported (999 holds cel_expression); leave it out", number)
		}
		out = append(out, f)
	}
	return out, nil
}

// valueText writes a value as flow.CompileFilters reads it.
func valueText(field protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if enum := field.Enum(); enum != nil && enum.Name() != "DropReason" {
		if known := enum.Values().ByNumber(v.Enum()); known != nil {
			return string(known.Name())
		}
	}
	if field.Message() == nil {
		return v.String()
	}
	switch m := v.Message().Interface().(type) {
	case *flowpb.Workload:
		return m.Kind + "/" + m.Name
	case *flowpb.NetworkInterface:
		return fmt.Sprintf("%d/%s", m.Index, m.Name)
	case *flowpb.EventTypeFilter:
		if m.MatchSubType {
			return fmt.Sprintf("%d:%d", m.Type, m.SubType)
		}
		return fmt.Sprint(m.Type)
	case *flowpb.TCPFlags:
		var names []string
		for set := range v.Message().Range {
			names = append(names, string(set.Name()))
		}
		return strings.Join(names, ",")
	}
	return "" // the field is refused by its name
}
