package compat

import (
	"go/types"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/weirnet/weir/internal/testmode"
)

const modulePath = "github.com/weirnet/weir"

// compatibleChange matches findings of apidiff that are no break: the methods of a new REST operation, and
// the constants that count versions.
var compatibleChange = regexp.MustCompile(`^\./api/v1/gen\.\w+Interface\.\w+: added$|` +
	`^\./(pkg/version\.Release|pkg/datapath/pinned\.Layout): value changed`)

func goAPIBreaks(t *testing.T, released, current version) []string {
	before, now := loadModule(t, released, testmode.FormerBuildFlag), loadModule(t, current)
	found := breaks(jsonTags(before), jsonTags(now))
	for _, change := range apidiff.ModuleChanges(before, now).Changes {
		if !change.Compatible && !compatibleChange.MatchString(change.Message) {
			found = append(found, change.Message)
		}
	}
	return found
}

// loadModule returns the packages that another module can import.
func loadModule(t *testing.T, v version, buildFlags ...string) *apidiff.Module {
	loaded, err := packages.Load(&packages.Config{Context: t.Context(), Dir: v.source, BuildFlags: buildFlags, Mode: packages.NeedName | packages.NeedTypes}, "./...")
	require.NoError(t, err)
	module := &apidiff.Module{Path: modulePath}
	for _, p := range loaded {
		require.Empty(t, p.Errors)
		if p.Name != "main" && !strings.Contains(p.PkgPath+"/", "/internal/") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	require.NotEmpty(t, module.Packages)
	return module
}

// jsonTags has the JSON names of exported structs, which apidiff ignores.
func jsonTags(module *apidiff.Module) surface {
	s := newSurface()
	var add func(path string, typ types.Type)
	add = func(path string, typ types.Type) {
		switch typ := typ.(type) {
		case interface{ Elem() types.Type }:
			add(path, typ.Elem())
		case *types.Struct:
			for i := range typ.NumFields() {
				if name, _, _ := strings.Cut(reflect.StructTag(typ.Tag(i)).Get("json"), ","); name != "" && name != "-" {
					s.offer("JSON field %s.%s", path, name)
					add(path+"."+name, typ.Field(i).Type())
				}
			}
		}
	}
	for _, p := range module.Packages {
		for _, name := range p.Scope().Names() {
			if declared, ok := p.Scope().Lookup(name).(*types.TypeName); ok && declared.Exported() {
				add(strings.TrimPrefix(p.Path(), modulePath+"/")+"."+name, declared.Type().Underlying())
			}
		}
	}
	return s
}
