package calico

import (
	"encoding/json"
	"fmt"
	"maps"
)

// metadataAnnotation holds, since Calico 3.29, the labels of an object in StoredGroup.
const metadataAnnotation = "projectcalico.org/metadata"

// Labels returns those that selectors see on an object of an API group.
func Labels(group string, labels, annotations map[string]string) (map[string]string, error) {
	text, found := annotations[metadataAnnotation]
	if !found || group != StoredGroup {
		return labels, nil
	}

	stored := struct{ Labels map[string]string }{}
	if err := json.Unmarshal([]byte(text), &stored); err != nil {
		return labels, fmt.Errorf("the labels in %s cannot be read: %w", metadataAnnotation, err)
	}
	if len(labels) == 0 {
		return stored.Labels, nil
	}

	merged := maps.Clone(labels)
	maps.Copy(merged, stored.Labels)
	return merged, nil
}
