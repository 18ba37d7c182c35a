package workspace

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// Side is a folder, a file, a stream or a cluster, together with the paths that are added to it.
type Side struct {
	reader *reader
	path   string
	more   []string // read together with path; the context comes after them
	err    error    // why the side could not be opened; every read returns it

	standsFor string // the path of the working tree of which the side is another version; may be empty
	label     string // see Label
	peers     []peer

	layout       gate.Settings // says how path is rendered
	valueFiles   []string      // its own copies of Options.ValueFiles; nil: those themselves
	alwaysRender bool
	absent       bool                                      // the revision has no such path yet, which counts as an empty folder
	mayFail      func(own *repo.Result, chart string) bool // see Pair.AcceptFailingCharts; may be nil

	untrusted  bool        // its setting render must not run
	namesFrom  repo.Output // of the head, if the side is a base; may be nil
	commandErr error       // see Pair.AcceptFailingCommand

	rendering *rendering     // of path; nil until it is needed
	last      *folder.Folder // what the last read has returned
}

// Open returns the side that the paths make together. The first one has the settings.
// There may be no path if options has a Cluster.
func Open(options Options, paths ...string) (*Side, error) {
	if options.Cluster != nil {
		paths = append(slices.Clip(paths), options.Cluster.Name)
	}

	r := newReader(options)
	settings, err := r.settingsIn(paths[0])
	if err != nil {
		return nil, err
	}
	r.useSettings(settings)

	s := &Side{reader: r, path: paths[0], more: paths[1:], layout: r.settings}
	r.folderName = s.nameOfFolder()
	return s, s.openPeers(nil)
}

// OpenWithSettings opens a folder as if its file of settings held these.
func OpenWithSettings(options Options, dir string, settings gate.Settings) *Side {
	r := newReader(options)
	r.useSettings(&settings)
	return &Side{reader: r, path: dir, layout: settings}
}

// WithIngressPods returns the side with another value of Options.IngressPods.
func (s *Side) WithIngressPods(entries string) *Side {
	r := *s.reader
	r.options.IngressPods = entries
	return s.withReader(&r)
}

func (s *Side) withReader(r *reader) *Side {
	derived := *s
	derived.reader = r
	derived.last = nil
	derived.peers = peersWith(s.peers, r)
	return &derived
}

// Path returns where the side is. For a revision that is a temporary folder.
func (s *Side) Path() string { return s.path }

// Name returns the name under which the side is shown.
func (s *Side) Name() string { return s.FileName(s.path) }

// FileName returns the name under which a path of the side is shown.
func (s *Side) FileName(path string) string { return s.reader.fileName(path) }

// Label returns what stands before the names of the side's files, such as "main:" for a base that is a revision.
func (s *Side) Label() string { return PrintableName(s.label) }

// Settings returns the settings that count, which may be empty. In a Pair they are those of the new side.
func (s *Side) Settings() gate.Settings { return s.reader.settings }

// IngressPods returns the setting ingress-pods with which the policies are translated.
func (s *Side) IngressPods() string { return s.reader.ingressPods() }

// Engine returns Options.Engine.
func (s *Side) Engine() otherengine.Engine { return s.reader.options.Engine }

// Warn passes warnings to Options.Warn, unless the side is quiet.
func (s *Side) Warn(warnings ...source.Problem) { s.reader.warn(warnings...) }

// ClusterName returns the name of the flag or the settings, or else the one that the repository's policies use.
// In a Pair, the side that is asked or read first names the cluster of both.
func (s *Side) ClusterName() (string, error) {
	if s.err != nil {
		return "", s.err
	}

	r := s.reader
	if r.clusterName != "" {
		return r.clusterName, nil
	}

	inPolicies := ""
	if IsFolder(s.path) || r.options.AlwaysRender {
		if _, err := s.Render(); err != nil {
			return "", err
		}
		inPolicies = clusterNameIn(s.Repository())
	}

	flag := r.clusterNameFlag()
	if inPolicies != "" && !flag.Given {
		text := fmt.Sprintf("the cluster is taken to be called %q, as in its policies; the agents need this cluster-name too", inPolicies)
		r.warn(source.Problem{File: s.Name(), Warning: true, Text: text})
	}
	r.clusterName = cmp.Or(flag.Or(inPolicies), DefaultClusterName)
	return r.clusterName, nil
}

// Load returns the objects and their problems. It fails for a folder without YAML.
func (s *Side) Load() (*folder.Snapshot, []source.Problem, error) {
	return s.load(folder.LoadNonEmpty)
}

// LoadOrEmpty is like Load, but returns an empty snapshot for a folder without YAML.
func (s *Side) LoadOrEmpty() (*folder.Snapshot, []source.Problem, error) {
	return s.load(folder.Load)
}

type loadFunc func([]string, folder.Options) (*folder.Snapshot, []source.Problem, error)

func (s *Side) load(load loadFunc) (*folder.Snapshot, []source.Problem, error) {
	defer CollectLess()()

	o, err := s.fileOptions()
	if err != nil {
		return nil, nil, err
	}
	snap, problems, err := load(append([]string{s.path}, s.addedPaths()...), o)
	if err != nil {
		return nil, nil, err
	}
	s.warnOfHooks(snap.Objects)
	return snap, append(problems, s.misspeltTests(problems)...), nil
}

// Read returns the world of the side, and warns of what was left out. The caller must look at the folder's Gaps.
func (s *Side) Read() (*folder.Folder, error) {
	return s.read(func(o folder.Options) (*folder.Folder, error) {
		f, err := folder.Read(s.path, o, s.reader.options.Enforcement, s.addedPaths()...)
		if err == nil {
			s.addMisspeltTests(f)
		}
		return f, err
	})
}

// ReadTests is like Read. But if path is a file in the side's folder, only the tests of that file count.
func (s *Side) ReadTests(path string) (*folder.Folder, error) {
	if path == s.path {
		return s.Read()
	}
	return s.read(func(o folder.Options) (*folder.Folder, error) {
		return folder.ReadTests(path, o, s.reader.options.Enforcement, s.addedPaths()...)
	})
}

// ReadComplete is for gates: it fails unless all policies of the side were read.
func (s *Side) ReadComplete() (*folder.Folder, error) {
	f, err := s.Read()
	if err != nil {
		return nil, err
	}
	return f, s.RequireComplete(f, f.Gaps)
}

// ReadPartial is for commands that are no gate. It warns of every gap, and makes up the pods that seem to be missing.
func (s *Side) ReadPartial() (*folder.Folder, error) {
	f, err := s.Read()
	if err != nil {
		return nil, err
	}

	if len(f.Sketch.Pods)+len(f.Sketch.HostPods) == 0 {
		f.Partial = true
	}
	for _, peer := range f.Peers {
		peer.Partial = peer.Partial || len(peer.Sketch.Pods)+len(peer.Sketch.HostPods) == 0
	}
	f.Gaps = append(f.Gaps, InferPods(f)...)
	s.Warn(f.Gaps...)
	return f, nil
}

func (s *Side) read(read func(folder.Options) (*folder.Folder, error)) (*folder.Folder, error) {
	defer CollectLess()()

	o, err := s.fileOptions()
	if err != nil {
		return nil, err
	}
	o.NodeName = s.reader.options.Node
	o.Labels = labels.DefaultFilter()

	f, err := read(o)
	if err != nil {
		return nil, err
	}
	if result := s.Repository(); result != nil {
		f.RemoteReleases = result.RemoteReleases
	}
	f.HasAllObjectsOf = s.HasAllObjectsOf
	f.Sketch.Engine = s.Engine()
	s.last = f
	s.Warn(f.Unread...)
	s.Warn(Warnings(f.Gaps)...)
	s.warnOfHooks(f.Policies())

	if prefixes := s.reader.options.PodCIDRs; len(prefixes) > 0 {
		f.Sketch.PodRanges = nil
		for _, prefix := range prefixes {
			f.Sketch.PodRanges = append(f.Sketch.PodRanges, simulate.PodRange{Prefix: prefix})
		}
	}

	if err := s.joinPeers(f); err != nil {
		return nil, err
	}
	return f, nil
}

// HasAllObjectsOf reports whether all that was not read is known to be deployed into other namespaces.
func (s *Side) HasAllObjectsOf(namespace string) bool {
	result := s.Repository()
	return result != nil && len(s.addedPaths()) == 0 && !s.reader.options.Alone && result.HasAllObjectsOf(namespace)
}

// addedPaths returns the paths that are read after the side's own.
func (s *Side) addedPaths() []string {
	if context := s.reader.options.Context; context != "" {
		return append(slices.Clip(s.more), context)
	}
	return s.more
}

func (s *Side) fileOptions() (folder.Options, error) {
	clusterName, err := s.ClusterName()
	if err != nil {
		return folder.Options{}, err
	}

	r := s.reader
	return folder.Options{
		ClusterName: clusterName,
		IngressPods: r.ingressPods(),
		Offline:     true,
		MayBeEmpty:  true, // see RefuseEmpty
		Replicas:    r.options.Replicas,
		Namespace:   r.options.Namespace.Or(r.settings.Namespace),
		SkipKinds:   r.skippedKinds(),
		Stream:      r.readStream,
		Cache:       r.options.Parsed,
		Render:      s.renderPath,
		FileName:    r.fileName,
	}, nil
}

// RefuseBlank fails if the side is a file or a stream with nothing but comments and separators.
func (s *Side) RefuseBlank() error {
	isStream := folder.IsStream(s.path)
	read := manifest.ReadFile
	if isStream {
		read = s.reader.readStream
	}

	text, err := read(s.path)
	switch {
	case err != nil && isStream:
		return err
	case err != nil:
		return nil // it is a folder, or the reader reports the error
	case !onlyComments(text):
		return nil
	case isEmptyFile(s.path):
		return emptyFileError(s.Name())
	}
	return fmt.Errorf("%s is empty but for comments; check the command that wrote it", s.Name())
}
