package cmd

import (
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/owenrumney/go-sarif/v3/pkg/report/v210/sarif"

	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/pkg/version"
)

// sarifRun converts remarks to the Static Analysis Results Interchange Format, version 2.1.0.
func sarifRun(tool string, remarks []ci.Remark) *sarif.Run {
	run := sarif.NewRunWithInformationURI(tool, "https://github.com/weirnet/weir")
	run.Tool.Driver.WithVersion(version.String())
	for _, c := range lint.Codes() {
		run.AddRule(c.ID).WithName(c.Name).WithDescription(c.Short).WithHelpURI("https://weirnet.github.io/weir/lint/#codes")
	}
	for _, r := range remarks {
		place := sarif.NewPhysicalLocation().WithArtifactLocation(sarif.NewSimpleArtifactLocation(fileURI(r.File)))
		if r.Line > 0 {
			place.WithRegion(sarif.NewRegion().WithStartLine(r.Line))
		}
		run.AddRule(r.Rule) // unless it is there
		run.CreateResultForRule(r.Rule).WithLevel(string(r.Level)).WithMessage(sarif.NewTextMessage(r.Text)).
			AddLocation(sarif.NewLocationWithPhysicalLocation(place))
	}
	return run
}

func writeSARIF(w io.Writer, run *sarif.Run) error {
	return sarif.NewReport().AddRun(run).PrettyWrite(w)
}

// fileURI makes a path below the current folder relative, as code scanning needs it. Other
// absolute paths, also those with a drive letter, become file URIs.
func fileURI(path string) string {
	if here, err := os.Getwd(); err == nil {
		if below, err := filepath.Rel(here, path); err == nil && filepath.IsLocal(below) {
			path = below
		}
	}
	u := url.URL{Path: filepath.ToSlash(path)}
	if filepath.IsAbs(path) {
		u.Scheme, u.Path = "file", "/"+strings.TrimPrefix(u.Path, "/")
	}
	return u.String()
}
