package repo

import (
	"path/filepath"
	"strings"

	"github.com/weirnet/weir/offline/yamltext"
)

// Tool is a program that makes objects, and that Weir does not run.
type Tool struct {
	Name    string
	command string
}

// Helmfile is the one tool that gives values to the charts of a repository.
var Helmfile = Tool{"helmfile", "helmfile template"}

// Terraform is the one tool that cannot print its objects.
var Terraform = Tool{Name: "Terraform"}

// HelmfileFolder is the name of a folder in which every file is a helmfile.
const HelmfileFolder = "helmfile.d"

// Runs reports whether Output stands for the objects of a tool.
func (o Options) Runs(t Tool) bool { return o.Output != nil && t != Terraform }

// ToolOf returns the tool that a file is for, or the zero value.
func ToolOf(file string) Tool {
	isHelmfile := strings.HasPrefix(filepath.Base(file), "helmfile.") || filepath.Base(filepath.Dir(file)) == HelmfileFolder
	switch ext := filepath.Ext(file); {
	case isHelmfile && (yamltext.HasExtension(file) || ext == ".gotmpl"):
		return Helmfile
	case ext == ".jsonnet" || ext == ".libsonnet":
		return Tool{"Jsonnet", "jsonnet -y FILE"}
	case ext == ".cue":
		return Tool{"CUE", "cue export --out yaml"}
	case ext == ".tf" || ext == ".tfvars" || strings.HasSuffix(file, ".tfvars.json") || filepath.Base(file) == "terragrunt.hcl":
		return Terraform
	}
	return Tool{}
}

// Advice says how Weir gets to see the tool's objects.
func (t Tool) Advice() string {
	if t.command == "" {
		return "keep the policies in YAML files that " + t.Name + " loads, or read the cluster with --live"
	}
	return "set render in .weir.yaml, or give Weir its output, as in: " + t.command + " | weir policy table -"
}
