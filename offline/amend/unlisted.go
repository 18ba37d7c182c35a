package amend

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/policy/types"
)

// markUnlisted marks the files that lie below a deployed kustomization, and that it leaves out.
func (f *Folder) markUnlisted() {
	deployer := f.deployed
	if f.enclosing != nil && f.enclosing.mustDeploy {
		deployer = f.enclosing.Deployment
	}

	used := map[string]bool{}
	var kustomizations []string
	for path := range deployer.Visited {
		used[realPath(path)] = true
		if repo.IsKustomization(path) {
			kustomizations = append(kustomizations, realPath(filepath.Dir(path)))
		}
	}

	for _, file := range f.files {
		path := realPath(file.path)
		file.isUnlisted = !used[path] && slices.ContainsFunc(kustomizations, func(dir string) bool { return isInside(dir, path) })
	}
}

// findWaiting gives a place to each suggested policy of an unlisted file, unless the folder deploys one of that name.
// A team that enforces one workload after the other has such files, and a later suggestion must not write them again.
func (f *Folder) findWaiting() {
	isDeployed := map[string]bool{}
	for _, o := range f.deployed.Policies {
		isDeployed[o.ID()] = true
	}
	for _, p := range f.places {
		isDeployed[p.written.ID()] = true
	}

	for _, file := range f.files {
		for _, p := range file.parts {
			if !file.isUnlisted || len(p.deployed) > 0 {
				continue
			}

			o, err := p.policyIn(p.read)
			if err != nil || !strings.HasPrefix(o.Name, proposal.Prefix) || isDeployed[o.ID()] {
				continue
			}
			o.Line += p.line - 1
			p.deployed = append(p.deployed, o)
			f.places = append(f.places, &place{part: p, written: o, isWaiting: true})
		}
	}
}

// unlistedIsolator returns the unlisted file whose policy alone isolates the pods of a new NetworkPolicy, or nil.
// The new policy must wait in that file: deployed before it, it would isolate these pods and cut their other calls.
func (f *Folder) unlistedIsolator(a denials.Addition, inForce []*types.Policy) (unlisted *file) {
	if !a.Target.IsNetworkPolicy {
		return nil
	}

	for _, p := range inForce {
		if a.Target.Holder([]proposal.Candidate{{Policy: p}}) < 0 {
			continue
		}

		unlisted = f.fileAt(p.Resource.File)
		if unlisted == nil || !unlisted.isUnlisted {
			return nil
		}
	}
	return unlisted
}
