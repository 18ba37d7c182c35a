package arch

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Apart is a pair of parts of the tree of which one must not use the other.
type Apart struct {
	From, To string // folders below the module; To may also be the import path of a library
	Reason   string
}

// ReadApart reads apart.txt from a folder. A missing one counts as empty.
func ReadApart(dir string) ([]Apart, error) {
	var out []Apart
	err := eachLine(filepath.Join(dir, "apart.txt"), func(words []string) error {
		if len(words) < 4 || words[1] != "links" {
			return fmt.Errorf("want: who, links, what, reason")
		}
		out = append(out, Apart{words[0], words[2], strings.Join(words[3:], " ")})
		return nil
	})
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return out, nil
}

// CheckApart reports packages that use what they must stay apart from, with the way.
func CheckApart(pkgs []Package, pairs []Apart) []Problem {
	imports := map[string][]string{}
	for _, p := range pkgs {
		for _, imp := range p.Imports {
			if to, ours := p.below(imp); ours {
				imports[p.rel()] = append(imports[p.rel()], to)
			} else if strings.Contains(imp, ".") { // of another module
				imports[p.rel()] = append(imports[p.rel()], imp)
			}
		}
	}
	var out []Problem
	for _, a := range pairs {
		for _, p := range pkgs {
			if !within(p.rel(), a.From) || path.Base(p.rel()) == "cell" { // a cell is a part of the agent, not of its subject
				continue
			}
			if way := wayTo(imports, p.rel(), a); way != nil {
				out = append(out, Problem{"apart", fmt.Sprintf("%s: %s", strings.Join(way, " -> "), a.Reason)})
			}
		}
	}
	return out
}

// wayTo is the shortest way from a package into the part that it must stay apart from.
func wayTo(imports map[string][]string, from string, a Apart) []string {
	seen := map[string]bool{from: true}
	for ways := [][]string{{from}}; len(ways) > 0; ways = ways[1:] {
		way := ways[0]
		for _, to := range imports[way[len(way)-1]] {
			if seen[to] {
				continue
			}
			seen[to] = true
			next := append(slices.Clone(way), to)
			if within(to, a.To) {
				return next
			}
			ways = append(ways, next)
		}
	}
	return nil
}

// within reports whether a package is a folder or lies below it.
func within(pkg, folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") }
