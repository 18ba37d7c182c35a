package speaker

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// The names of the files.
const (
	ServedFile = "served.json"
	StatusFile = "status.json"
	PlanFile   = "plan.json"
)

const (
	version = 1
	// A writer renews its file after each heartbeat, and counts as gone after maxAge.
	heartbeat = 3 * time.Second
	maxAge    = 15 * time.Second
)

// Served is what the agent tells the speaker.
type Served struct {
	// Addresses says why the node does not serve an outside address of a Service; empty: it does.
	Addresses map[netip.Addr]string `json:"addresses"`
	PodCIDRs  []netip.Prefix        `json:"podCIDRs"`
	Draining  bool                  `json:"draining"`
	// Outdated says that the agent cannot read the API server. Agents up to 0.4.0 never say so.
	Outdated bool `json:"outdated,omitempty"`
	// Egress has the groups of all egress policies with failover, also those for which this node is no candidate.
	Egress []EgressGroup `json:"egress,omitempty"`
}

// EgressManual explains the warnings about an EgressGroup.
const EgressManual = "https://weirnet.github.io/weir/egress/#the-choice-of-the-gateway"

// EgressGroup is egress traffic that leaves through one of its candidates at a time.
type EgressGroup struct {
	Name       string     `json:"name"`   // the same on all nodes
	Policy     string     `json:"policy"` // for messages
	Candidates []string   `json:"candidates"`
	Address    netip.Addr `json:"address,omitzero"` // that moves with the gateway; zero: each sends from its own

	Sources []netip.Addr `json:"sources,omitempty"` // this node's own addresses for the group
	Problem string       `json:"problem,omitempty"` // why this node, if it is a candidate, cannot serve it
}

// Withheld says why this node must not attract an address; empty: it may.
func (s Served) Withheld(a netip.Addr) string {
	if reason, known := s.Addresses[a]; known {
		return reason
	}
	return "this node's agent does not serve it"
}

// Status is what the speaker tells the agent.
type Status struct {
	Services map[string][]Announcement `json:"services"` // by NAMESPACE/NAME
	Warnings []string                  `json:"warnings"` // each with the next step after a semicolon
	// Problems repeat Warnings as fields; see AllProblems.
	Problems []Problem `json:"problems,omitempty"`
	// Unannounced are the Services with an address that should be announced by this node or by L2, and is not.
	Unannounced []string `json:"unannounced,omitempty"`
	// BareDevices are the devices without an address on which the speaker may answer. Agents up to 0.4.0 do not serve them.
	BareDevices []string `json:"bareDevices,omitempty"`
	// Overdue tells the next speaker that this node has long been behind the others.
	Overdue bool `json:"overdue,omitempty"`
	// Gateways has the node for the name of each EgressGroup; empty: no candidate lives. Speakers up to 0.4.0 name none.
	Gateways map[string]string `json:"gateways,omitempty"`
	// Stopped says that the speaker has ended, so the others have taken over.
	Stopped bool `json:"stopped,omitempty"`
}

// Announcement is one way of announcing an address; see SpeakerAnnouncement of the REST API.
type Announcement struct {
	Address  string `json:"address,omitempty"`
	Node     string `json:"node,omitempty"`
	Peer     string `json:"peer,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Withheld string `json:"withheld,omitempty"`
}

type envelope[T any] struct {
	Version int    `json:"version"`
	Boot    string `json:"boot"`
	Content *T     `json:"content"`
}

// File is a file that one process writes and another reads. One goroutine may use it.
type File[T any] struct {
	Content T // as last read

	path, boot string
	seen       os.FileInfo // at the last read or write that succeeded
	renewed    time.Time
}

// OpenFile reads nothing yet.
func OpenFile[T any](dir, name string) *File[T] {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, only a tmpfs ends the files with the boot
	return &File[T]{path: filepath.Join(dir, name), boot: string(boot)}
}

// Write replaces the file.
func (f *File[T]) Write(content T) error {
	f.seen = nil
	f.renewed = time.Now()
	text, err := json.Marshal(envelope[T]{version, f.boot, &content})
	if err == nil {
		err = atomicfile.Write(f.path, text, 0o640)
	}
	if err == nil {
		f.seen, err = os.Stat(f.path)
	}
	return err
}

// Due reports whether the writer must write again to show that it lives.
func (f *File[T]) Due() bool { return time.Since(f.renewed) > heartbeat }

// Fresh reports whether the writer lives, as far as the last Read has shown.
func (f *File[T]) Fresh() bool { return f.seen != nil && time.Since(f.seen.ModTime()).Abs() < maxAge }

// Read renews Content if the file was written since the last call. A missing file, or one of
// another boot, gives the zero value. After an error Content stays as it was.
func (f *File[T]) Read() (renewed bool, err error) {
	info, err := os.Stat(f.path)
	if os.IsNotExist(err) {
		renewed = f.seen != nil
		f.seen = nil
		f.Content = *new(T)
		return renewed, nil
	}
	if err != nil || f.hasSeen(info) {
		return false, err
	}

	text, err := os.ReadFile(f.path)
	if err == nil {
		err = atomicfile.CheckVersion(f.path, text, version)
	}
	if err != nil {
		return false, err
	}

	var e envelope[T]
	if json.Unmarshal(text, &e) != nil || e.Content == nil {
		return false, fmt.Errorf("%s is damaged", f.path)
	}
	if e.Boot != f.boot {
		e.Content = new(T)
	}

	f.seen = info
	f.Content = *e.Content
	return true, nil
}

// hasSeen reports whether the file is as it was at the last read or write.
func (f *File[T]) hasSeen(info os.FileInfo) bool {
	return f.seen != nil && os.SameFile(info, f.seen) && info.ModTime().Equal(f.seen.ModTime()) && info.Size() == f.seen.Size()
}
