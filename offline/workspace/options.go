package workspace

import (
	"cmp"
	"net/netip"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

// DefaultClusterName is the name of a cluster for which neither a flag nor a policy gives one.
const DefaultClusterName = "default"

// Options says how objects are read. Most fields are the flags of the same name.
type Options struct {
	// Which objects count.
	Namespace     Flag[string]
	SkipKinds     []string
	SkipRemote    Flag[bool]
	SkipRevisions bool
	Context       string   // the path of further objects for every side; may be empty
	Cluster       *Cluster // to which the paths count as applied; may be nil

	// How a repository is rendered. Roots and ValueFiles replace the settings; other lists add to them.
	Roots         []string
	Exclude       []string
	ValueFiles    []string
	Set           []string
	Vars          map[string]string
	UnknownVars   []string
	Destination   string
	ClusterLabels map[string]string
	KubeVersion   string
	APIVersions   []string
	PartialCharts Flag[bool]
	Alone         bool
	AlwaysRender  bool // also plain files

	// RunRender returns what the command of the setting render prints in a folder; nil: no command may run.
	RunRender func(dir, command string) ([]*yamltext.Object, error)

	// The world that is made of the objects.
	ClusterName Flag[string]
	IngressPods string
	Replicas    bool
	Enforcement types.Mode
	Node        string
	PodCIDRs    []netip.Prefix
	Engine      otherengine.Engine // of the Cluster: another plugin that enforces NetworkPolicies too

	// The other clusters of a mesh. Peers replace those of the settings; nil: the command reads none at all.
	Peers   map[string]string // paths by name
	KnownAs string

	// What a command keeps while it opens several sides.
	Streams *Streams      // needed only if a path is a stream
	Parsed  *folder.Cache // nil for a command that reads each text once

	Warn        func(...source.Problem) // nil drops the warnings
	ListAllGaps bool                    // a message names all files instead of the first few
}

// Flag is an option that a repository may choose too. A value that the user gave wins.
type Flag[T comparable] struct {
	Value T // the default, unless Given
	Given bool
}

// Or returns the value if it was given, or if the repository's setting is zero.
func (f Flag[T]) Or(setting T) T {
	if f.Given {
		return f.Value
	}
	return cmp.Or(setting, f.Value)
}

// Cluster holds the objects of a running cluster, or of an agent.
type Cluster struct {
	Name    string // stands for a path, also in messages
	Objects *folder.Rendered
}
