package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const modulePrefix = "github.com/weirnet/weir/"

// quickSubjects are the folders below test/ that "make test" runs. Its lab is in test/box.
var quickSubjects = []string{"test/arch", "test/bench/commands", "test/box", "test/cases", "test/projects"}

// endToEndCalls lead to the programs of bin/, of former releases and of Kubernetes.
var endToEndCalls = []string{"box.*", "apiserver.*"}

// testPackage is a package with tests. All lists hold sorted names of test functions.
type testPackage struct {
	name     string // its folder in the module
	tests    []string
	kernel   []string // those that call testutils.Kernel
	endToEnd []string // those that "make test" leaves to "make e2e"
}

// listedPackage is a part of the output of "go list".
type listedPackage struct {
	Dir, ImportPath           string
	TestGoFiles, XTestGoFiles []string
}

// listPackages finds the tests in the sources of the packages that these arguments of "go list" name.
func listPackages(args []string) ([]testPackage, error) {
	list := exec.Command("go", append([]string{"list", "-find", "-json=Dir,ImportPath,TestGoFiles,XTestGoFiles"}, args...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}

	var packages []testPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var listed listedPackage
		if err := decoder.Decode(&listed); err != nil {
			return nil, fmt.Errorf("reading go list: %w", err)
		}

		p, err := readPackage(listed)
		if err != nil {
			return nil, err
		}
		if len(listed.TestGoFiles)+len(listed.XTestGoFiles) > 0 {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

func readPackage(listed listedPackage) (testPackage, error) {
	calls := callGraph{}
	for _, name := range slices.Concat(listed.TestGoFiles, listed.XTestGoFiles) {
		if err := calls.add(filepath.Join(listed.Dir, name)); err != nil {
			return testPackage{}, err
		}
	}

	p := testPackage{
		name:     strings.TrimPrefix(listed.ImportPath, modulePrefix),
		kernel:   calls.tests(kernelCall),
		endToEnd: calls.tests(endToEndCalls...),
	}
	for function := range calls {
		if isTest(function) {
			p.tests = append(p.tests, function)
		}
	}
	slices.Sort(p.tests)

	if strings.HasPrefix(p.name, "test/") && !slices.Contains(quickSubjects, p.name) {
		p.endToEnd = p.tests
	}
	return p, nil
}

// kernelTestsAmong returns "package.Test" for those of the names that are kernel tests.
func (p testPackage) kernelTestsAmong(names []string) (tests []string) {
	for _, name := range names {
		if slices.Contains(p.kernel, name) {
			tests = append(tests, modulePrefix+p.name+"."+name)
		}
	}
	return tests
}
