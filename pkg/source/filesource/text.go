package filesource

import (
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// PolicyText returns the YAML of a policy in force, by its resource id, and the number of its
// first line in its file. The text comes from the last good version and holds no other
// object. The number is 0 if the policy is an item of a list or comes from Kubernetes.
// The text is empty if the policy is unknown or its copy cannot be read.
func (s *Source) PolicyText(id string) (text string, line int) {
	stored, r := s.storedText(id)
	if len(stored) > 0 && s.pipeline.IsServer(r.File) {
		written, _ := yaml.JSONToYAML(stored)
		return string(written), 0
	}
	docs, _ := k8s.Split(stored, r.File)
	for _, d := range docs {
		if d.Line != r.Line || d.Kind != r.Kind || d.Name != r.Name || d.Namespace != "" && r.Namespace != "" && d.Namespace != r.Namespace {
			continue
		}
		text, _ = k8s.TextAt(stored, d.Line) // an empty text holds no object
		if alone, err := k8s.Split([]byte(text), r.File); err == nil && len(alone) == 1 && alone[0].Kind == r.Kind && alone[0].Name == r.Name {
			return strings.TrimRight(text, "\r\n") + "\n", d.Line
		}
		written, _ := d.Text()
		return string(written), 0
	}
	return "", 0
}

// storedText returns the whole stored text that holds a policy in force, or nil.
func (s *Source) storedText(id string) (text []byte, r policytypes.Resource) {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if s.store == nil || len(s.pipeline.Policy(id)) == 0 {
		return nil, r
	}
	if r = s.pipeline.Policy(id)[0].Resource; s.pipeline.IsServer(r.File) {
		return s.pipeline.StoredText(r.File), r
	}
	holder, read := s.api[id], s.store.APIText
	for _, f := range s.folders {
		if one := f.files[r.File]; one != nil {
			holder, read = one, s.store.Text
		}
	}
	if holder == nil {
		return nil, r
	}
	for _, v := range holder.versions {
		if v.contents != nil && v.contents.Policies[id] != nil {
			text, _ = read(v.Version)
			break
		}
	}
	return text, r
}
