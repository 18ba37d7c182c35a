//go:build ignore

// This program writes the CRD files. It adds to the output of controller-gen the parts that
// markers cannot express, and raises the schema number of each file that changes.
package main

import (
	"bytes"
	"log"
	"maps"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

type object = map[string]any

const schemaLabel = v1alpha1.SchemaLabel

var kinds = map[any]reflect.Type{
	api.KindNamespaced:  reflect.TypeFor[api.CiliumNetworkPolicy](),
	api.KindClusterwide: reflect.TypeFor[api.CiliumClusterwideNetworkPolicy](),
	api.KindCIDRGroup:   reflect.TypeFor[api.CiliumCIDRGroup](),
}

const (
	aMapping = `{type: object, x-kubernetes-preserve-unknown-fields: true}`
	mappings = `{type: array, items: ` + aMapping + `}`
)

// unsupported has the schemas of the unsupported fields, because a CEL rule needs a type.
var unsupported = map[string]string{
	"authentication": `{type: object, x-kubernetes-preserve-unknown-fields: true, properties: {mode: {type: string}}}`,
	"listener":       aMapping, "originatingTLS": aMapping, "terminatingTLS": aMapping,
	"fromGroups": mappings, "fromRequires": mappings, "toGroups": mappings, "toRequires": mappings,
	"kafka": mappings, "l7": mappings, "l7proto": `{type: string}`, "secret": aMapping,
}

const status = `
type: object
description: Status is written by weir-operator.
properties:
  conditions:
    type: array
    x-kubernetes-list-type: map
    x-kubernetes-list-map-keys: [type]
    items:
      type: object
      required: [type, status]
      properties:
        type: {type: string}
        status: {type: string}
        reason: {type: string}
        message: {type: string}
        observedGeneration: {type: integer, format: int64}
        lastTransitionTime: {type: string, format: date-time}`

const showStatus = `
subresources: {status: {}}
additionalPrinterColumns:
- {name: Valid, type: string, jsonPath: '.status.conditions[?(@.type=="Valid")].status'}
- {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
- {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Valid")].message'}`

const enforced = `{name: Enforced, type: string, jsonPath: '.status.conditions[?(@.type=="Enforced")].message'}`

func generate(path string) (crds []object) {
	cmd := exec.Command("go", "tool", "controller-gen", "crd", "paths="+path, "output:stdout")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	check(err)
	for text := range strings.SplitSeq(string(out), "\n---\n") {
		crds = append(crds, parse(text))
	}
	return crds
}

func main() {
	for _, crd := range generate("../../pkg/k8s/v1alpha1") {
		write(at(crd, "spec", "names")["plural"].(string)+".yaml", crd, v1alpha1.Schema)
	}
	for _, crd := range generate("../../pkg/policy/api") {
		spec := at(crd, "spec")
		kind, version := at(spec, "names")["kind"], spec["versions"].([]any)[0].(object)
		root := at(version, "schema", "openAPIV3Schema")
		complete(root, kinds[kind])
		delete(root, "nullable")
		if kind == api.KindNamespaced {
			for _, rule := range []object{at(root, "properties", "spec"), at(root, "properties", "specs", "items")} {
				forbid(at(rule, "properties", "nodeSelector"), "possible only in a "+api.KindClusterwide)
			}
		}
		at(root, "properties")["status"] = parse(status)
		maps.Copy(version, parse(showStatus))
		if kind == api.KindCIDRGroup {
			alpha := maps.Clone(version)
			alpha["name"], alpha["storage"] = "v2alpha1", false
			spec["versions"] = []any{version, alpha}
		} else {
			version["additionalPrinterColumns"] = slices.Insert(version["additionalPrinterColumns"].([]any), 1, any(parse(enforced)))
		}
		write(at(spec, "names")["plural"].(string)+".yaml", crd, 0)
	}
}

// complete makes the schema of a type keep nulls and unknown fields, and refuse unsupported ones.
func complete(schema object, t reflect.Type) {
	schema["nullable"] = true
	switch {
	case t.Kind() == reflect.Pointer:
		complete(schema, t.Elem())
	case t.Kind() == reflect.Slice:
		complete(at(schema, "items"), t.Elem())
	case t.Kind() == reflect.Map:
		complete(at(schema, "additionalProperties"), t.Elem())
	case schema["type"] == "object":
		schema["x-kubernetes-preserve-unknown-fields"] = true
		properties := at(schema, "properties")
		for f := range t.Fields() {
			switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
			case f.Name == "TypeMeta" || f.Name == "ObjectMeta":
			case f.Anonymous:
				complete(schema, f.Type)
			default:
				complete(at(properties, name), f.Type)
				if strings.HasPrefix(t.PkgPath(), "k8s.io/") { // the texts of selectors would be most of the file
					delete(schema, "description")
					delete(at(properties, name), "description")
				}
			}
		}
		if u, ok := reflect.Zero(t).Interface().(interface{ Unsupported() map[string]string }); ok {
			for name, next := range u.Unsupported() {
				if properties[name] == nil {
					properties[name] = refused(name, "not supported yet; "+next)
				}
			}
		}
	}
}

// refused admits only the values that mean the same as no field, like asksNothing of policy/k8s.
func refused(name, message string) object {
	if unsupported[name] == "" {
		log.Fatalf("the unsupported field %s has no schema; add it to gen.go", name)
	}
	schema := forbid(parse(unsupported[name]), message)
	rules := schema["x-kubernetes-validations"].([]any)
	switch name {
	case "authentication":
		rules[0].(object)["rule"] = "has(self.mode) && self.mode == 'disabled'"
	case "l7proto":
		rules[0].(object)["rule"] = "self == ''"
	case "fromRequires", "toRequires", "kafka", "l7":
		// Unlike a rule for the size, this takes nothing from the server's budget for CEL.
		at(schema, "items")["x-kubernetes-validations"] = rules
		delete(schema, "x-kubernetes-validations")
	}
	return schema
}

func forbid(schema object, message string) object {
	maps.Copy(schema, object{"nullable": true, "description": "This field is " + message + ".",
		"x-kubernetes-validations": []any{object{"rule": "false", "reason": "FieldValueForbidden", "message": message}}})
	return schema
}

// write gives the file the schema number fixed, or, if that is 0, the next one after a change.
func write(file string, crd object, fixed int) {
	old, _ := os.ReadFile(file) // a new file gets the number 1
	label, _ := at(parse(string(old)), "metadata", "labels")[schemaLabel].(string)
	number, _ := strconv.Atoi(label)
	render := func(number int) []byte {
		at(crd, "metadata")["labels"] = object{schemaLabel: strconv.Itoa(number)}
		text, err := yaml.Marshal(crd)
		check(err)
		return append([]byte("# Code generated by gen.go. DO NOT EDIT.\n"), text...)
	}
	switch same := bytes.Equal(render(number), old); {
	case fixed > number:
		check(atomicfile.WriteSync(file, render(fixed), 0o644))
	case !same && fixed > 0:
		log.Fatalf("%s changes; raise v1alpha1.Schema", file)
	case !same:
		check(atomicfile.WriteSync(file, render(number+1), 0o644))
	}
}

func at(o object, path ...string) object {
	for _, name := range path {
		o, _ = o[name].(object)
	}
	return o
}

func parse(text string) (o object) {
	check(yaml.Unmarshal([]byte(text), &o))
	return o
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
