package repo

import (
	"path/filepath"
	"strings"

	"github.com/weirnet/weir/internal/offline/manifests"
)

// tool is a program that makes objects, and that Weir does not run.
type tool struct{ name, command string }

var helmfile = tool{"helmfile", "helmfile template"}

// toolOf returns the tool that a file is for, or the zero value.
func toolOf(file string) tool {
	switch ext := filepath.Ext(file); {
	case strings.HasPrefix(filepath.Base(file), "helmfile.") && (manifests.HasExtension(file) || ext == ".gotmpl"):
		return helmfile
	case ext == ".jsonnet" || ext == ".libsonnet":
		return tool{"Jsonnet", "jsonnet -y FILE"}
	case ext == ".cue":
		return tool{"CUE", "cue export --out yaml"}
	case ext == ".tf" || ext == ".tfvars":
		return tool{name: "Terraform"}
	}
	return tool{}
}

// advice says how Weir gets to see the tool's objects.
func (t tool) advice() string {
	if t.command == "" {
		return "keep the policies in YAML files that " + t.name + " loads, or read the cluster with --live"
	}
	return "give Weir its output, as in: " + t.command + " | weir policy table -"
}
