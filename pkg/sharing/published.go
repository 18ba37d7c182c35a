package sharing

import (
	"encoding/json"
	"net/netip"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// publishedFile is the content of Config.PublishedFile.
type publishedFile struct {
	Version int            `json:"version"`
	Pods    []publishedPod `json:"pods"`
}

// publishedPod is a pod of this node as the store has it.
type publishedPod struct {
	Addresses []netip.Addr             `json:"addresses"`
	Number    identity.NumericIdentity `json:"number"`
	Labels    []string                 `json:"labels"`
}

// savePublished writes the result of the last Publish for the next agent, if it is new.
func (s *Sharing) savePublished() {
	s.mu.Lock()
	written, isNew := s.written, s.unsavedOwn // Publish replaces the map, and never changes it
	s.unsavedOwn = false
	s.mu.Unlock()
	if !isNew || s.cfg.PublishedFile == "" {
		return
	}

	file := publishedFile{Version: 1}
	for _, e := range written {
		number := s.numbers.named(e.Set)
		if number == nil {
			continue
		}
		pod := publishedPod{Addresses: e.Addresses, Number: number.id}
		for _, l := range number.set {
			pod.Labels = append(pod.Labels, l.String())
		}
		file.Pods = append(file.Pods, pod)
	}

	text, err := json.Marshal(file)
	if err == nil {
		err = atomicfile.Write(s.cfg.PublishedFile, text, 0o600)
	}
	if err != nil {
		s.cfg.Logger.Warn("If the next agent cannot read the shared store, it may refuse new sandboxes of running pods", "error", err)
	}
}

// assumePublished stands in for the first list, with what the last agent has published. A pod that gets a new sandbox
// has lost its number by the DEL, and other nodes would drop its packets if it had another one.
func (s *Sharing) assumePublished() {
	if s.cfg.PublishedFile == "" {
		return
	}
	var file publishedFile
	if damage := atomicfile.LoadShared(s.cfg.PublishedFile, func(text []byte) error { return json.Unmarshal(text, &file) }); damage != nil {
		s.cfg.Logger.Warn("New sandboxes of running pods may be refused until the shared store answers", "error", damage)
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wasListed() {
		return
	}
	for _, pod := range file.Pods {
		if set, err := labels.ParseArray(pod.Labels...); err == nil {
			s.numbers.put(pod.Number, set)
			s.markVisible(store.Endpoint{Addresses: pod.Addresses, Set: store.SetName(set)})
		}
	}
}
