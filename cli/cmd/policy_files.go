package cmd

import (
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/workspace"
)

// policyPathHelp says how fmt reads a PATH.
const policyPathHelp = "PATH is a file, a directory, or - for the standard input. A directory is read with its subdirectories, as the agent reads it. " +
	"That leaves out hidden directories, links to directories, and directories with a kustomization.yaml or Chart.yaml."

// clusterName is the name of the cluster if no agent gives one.
const clusterName = workspace.DefaultClusterName

// fileSets groups the paths that are read together: the files given are one set, and each
// folder is one.
func fileSets(paths []string) (out [][]string, err error) {
	var files []string
	for _, p := range paths {
		if _, err := folder.Stat(p); err != nil && p != folder.Stdin {
			return nil, err
		}
		if workspace.IsFolder(p) {
			out = append(out, []string{p})
		} else {
			files = append(files, p)
		}
	}
	if len(files) > 0 {
		out = append(out, files)
	}
	return out, nil
}
