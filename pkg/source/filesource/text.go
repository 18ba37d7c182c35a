package filesource

import (
	"bytes"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// EachPolicyText calls take with the YAML of some policies in force, by their resource ids, and with the number of its
// first line in its file. The text comes from the last good version and holds no other object. The number is 0 if the
// policy is an item of a list or comes from Kubernetes. It passes over a policy that is unknown or whose copy cannot be read.
// Each file is read and parsed once.
func (s *Source) EachPolicyText(ids []string, take func(id, text string, line int)) {
	for from, stored := range s.readCopies(ids) {
		if from.ofServer && len(stored.text) > 0 {
			written, _ := yaml.JSONToYAML(stored.text)
			for _, r := range stored.policies {
				take(r.ID(), string(written), 0)
			}
		} else {
			eachTextIn(stored.text, stored.policies, take)
		}
	}
}

// eachTextIn cuts policies out of the text of their file.
func eachTextIn(stored []byte, policies []policytypes.Resource, take func(id, text string, line int)) {
	byLine := map[int][]policytypes.Resource{}
	for _, r := range policies {
		byLine[r.Line] = append(byLine[r.Line], r)
	}
	starts := []int{0} // of the lines
	for line := range bytes.Lines(stored) {
		starts = append(starts, starts[len(starts)-1]+len(line))
	}

	_ = k8s.EachDocument(stored, policies[0].File, func(d k8s.Document) { // its other objects may be wrong
		for _, r := range byLine[d.Line] {
			if d.Kind != r.Kind || d.Name != r.Name || (d.Namespace != "" && r.Namespace != "" && d.Namespace != r.Namespace) {
				continue
			}

			text, _ := k8s.TextAt(stored[starts[min(d.Line, len(starts))-1]:], 1) // an empty text holds no object
			if alone, err := k8s.Split([]byte(text), r.File); err == nil && len(alone) == 1 && alone[0].Kind == r.Kind && alone[0].Name == r.Name {
				take(r.ID(), strings.TrimRight(text, "\r\n")+"\n", d.Line)
			} else if written, err := d.Text(); err == nil {
				take(r.ID(), string(written), 0)
			}
		}
	})
}

// storedCopy names a stored text.
type storedCopy struct {
	file, sum string
	ofServer  bool
}

// copyWithPolicies is a stored text, and the policies that are wanted from it.
type copyWithPolicies struct {
	text     []byte
	policies []policytypes.Resource
}

// readCopies returns the stored texts that hold some policies. The caller parses them without the lock.
func (s *Source) readCopies(ids []string) map[storedCopy]*copyWithPolicies {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()

	copies := map[storedCopy]*copyWithPolicies{}
	for _, id := range ids {
		r, from, read := s.findCopy(id)
		if read == nil {
			continue
		}
		if copies[from] == nil {
			copies[from] = &copyWithPolicies{text: read()}
		}
		copies[from].policies = append(copies[from].policies, r)
	}
	return copies
}

// findCopy finds the stored text that holds a policy in force. read is nil if there is none.
func (s *Source) findCopy(id string) (r policytypes.Resource, from storedCopy, read func() []byte) {
	if s.store == nil || len(s.pipeline.Policy(id)) == 0 {
		return r, from, nil
	}
	r = s.pipeline.Policy(id)[0].Resource
	if s.pipeline.IsServer(r.File) {
		return r, storedCopy{file: r.File, ofServer: true}, func() []byte { return s.pipeline.StoredText(r.File) }
	}

	holder, readVersion := s.api[id], s.store.APIText
	for _, f := range s.folders {
		if one := f.files[r.File]; one != nil {
			holder, readVersion = one, s.store.Text
		}
	}
	if holder == nil {
		return r, from, nil
	}
	for _, v := range holder.versions {
		if v.contents != nil && v.contents.Policies[id] != nil {
			return r, storedCopy{file: r.File, sum: v.Sum}, func() []byte {
				text, _ := readVersion(v.Version)
				return text
			}
		}
	}
	return r, from, nil
}
