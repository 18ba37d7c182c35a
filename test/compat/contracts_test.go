package compat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/testutils"
)

func readYAML(t *testing.T, path ...string) (document object) {
	require.NoError(t, yaml.Unmarshal([]byte(readFile(t, path...)), &document))
	return document
}

func restContract(t *testing.T, v version) surface {
	in := schemaReader{surface: newSurface(), document: readYAML(t, v.source, "api/v1/openapi.yaml")}
	out := in
	out.output = true
	for _, server := range as[[]any](in.document["servers"]) {
		in.offer("base %s", as[object](server)["url"])
	}
	for route, item := range as[object](in.document["paths"]) {
		for method, value := range as[object](item) {
			operation, name := as[object](value), strings.ToUpper(method)+" "+route
			if operation == nil {
				continue
			}
			in.offer("%s", name)
			for _, p := range slices.Concat(as[[]any](as[object](item)["parameters"]), as[[]any](operation["parameters"])) {
				parameter := in.resolve(p)
				what := fmt.Sprint(parameter["in"], " ", parameter["name"])
				in.read(name+" "+what, parameter["schema"])
				if parameter["required"] == true {
					in.demand(name, "requires "+what, 0)
				}
			}
			body := in.resolve(operation["requestBody"])
			if body["required"] == true {
				in.demand(name, "requires a body", 0)
			}
			in.readContent(name+" request", body)
			for status, response := range as[object](operation["responses"]) {
				out.readContent(name+" "+status, out.resolve(response))
			}
		}
	}
	return in.surface
}

func (r schemaReader) readContent(name string, message object) {
	r.offer("%s", name)
	for mediaType, content := range as[object](message["content"]) {
		r.read(name+" "+mediaType, as[object](content)["schema"])
	}
	for header, value := range as[object](message["headers"]) {
		r.read(name+" header "+header, r.resolve(value)["schema"])
	}
}

func protobuf(t *testing.T, v version) surface {
	testutils.Needs(t, testutils.Tool("protoc"))
	file := filepath.Join(t.TempDir(), "descriptors")
	shell(t, v.source, `cd api; find * -name '*.proto' -exec protoc -o "$0" {} +`, file)
	var set descriptorpb.FileDescriptorSet
	require.NoError(t, proto.Unmarshal([]byte(readFile(t, file)), &set))
	s := newSurface()
	for _, f := range set.File {
		s.offerMessages(f.GetPackage(), f.MessageType, f.EnumType)
		for _, service := range f.Service {
			for _, m := range service.Method {
				s.offer("rpc %s.%s/%s takes %s (stream %t), returns %s (stream %t)", f.GetPackage(), service.GetName(), m.GetName(),
					m.GetInputType(), m.GetClientStreaming(), m.GetOutputType(), m.GetServerStreaming())
			}
		}
	}
	return s
}

func (s surface) offerMessages(scope string, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) {
	for _, enum := range enums {
		for _, value := range enum.Value {
			s.offer("%s.%s.%s = %d", scope, enum.GetName(), value.GetName(), value.GetNumber())
		}
	}
	for _, message := range messages {
		name := scope + "." + message.GetName()
		s.offer("%s", name)
		for _, f := range message.Field {
			oneof := ""
			if f.OneofIndex != nil {
				oneof = " in " + message.OneofDecl[f.GetOneofIndex()].GetName()
			}
			s.offer("%s.%s = %d %s %s%s json %s%s", name, f.GetName(), f.GetNumber(), f.GetLabel(), f.GetType(), f.GetTypeName(), f.GetJsonName(), oneof)
		}
		s.offerMessages(name, message.NestedType, message.EnumType)
	}
}

func crdSchemas(t *testing.T, v version) surface {
	r := schemaReader{surface: newSurface()}
	for _, file := range glob(t, v.source, "operator/crds/*.yaml") {
		spec := as[object](readYAML(t, file)["spec"])
		names := as[object](spec["names"])
		for _, item := range as[[]any](spec["versions"]) {
			served := as[object](item)
			if served["served"] != true {
				continue
			}
			kind := fmt.Sprint(spec["group"], "/", served["name"], " ", names["kind"])
			r.offer("%s has the scope %s", kind, spec["scope"])
			for _, name := range append(as[[]any](names["shortNames"]), names["plural"], names["singular"]) {
				r.offer("%s is also called %v", kind, name)
			}
			r.offerShape(kind+" subresources", served["subresources"])
			r.read(kind, as[object](served["schema"])["openAPIV3Schema"])
		}
	}
	return r.surface
}

// A new required value is a break even with a default, because "helm upgrade --reuse-values" ignores new defaults.
func chartValues(t *testing.T, v version) surface {
	r := schemaReader{surface: newSurface(), document: readYAML(t, v.source, "install/chart/values.schema.json")}
	r.read("values", r.document)
	r.offerDefaults("values", readYAML(t, v.source, "install/chart/values.yaml"))
	return r.surface
}

func (s surface) offerDefaults(path string, value any) {
	fields, nested := value.(object)
	if !nested {
		s.offer("%s defaults to %s", path, compact(value))
	}
	for key, field := range fields {
		s.offerDefaults(path+"."+key, field)
	}
}

var metricRow = regexp.MustCompile("(?m)^\\| `((?:weir|cilium|hubble)_\\w+)` \\|([^|]*)\\|")

// metricNames reads the tables of the manual, since a scrape lacks the metrics that have no series yet.
// Tests in pkg/metrics and operator/cmd hold these tables equal to the registries.
func metricNames(t *testing.T, v version) surface {
	s := newSurface()
	for _, row := range metricRow.FindAllStringSubmatch(readFile(t, v.source, "docs/metrics.md")+readFile(t, v.source, "docs/operator.md"), -1) {
		s.offer("%s", row[1])
		for label := range strings.FieldsSeq(row[2]) {
			s.offer("%s with %s", row[1], strings.Trim(label, "`,"))
		}
	}
	return s
}
