package lbconfig

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Selector is a label selector. A nil one matches everything.
type Selector struct {
	metav1.LabelSelector
	compiled labels.Selector
}

func (s *Selector) compile(field string) (err error) {
	if s == nil {
		return nil
	}
	if s.compiled, err = metav1.LabelSelectorAsSelector(&s.LabelSelector); err != nil {
		cause, _, _ := strings.Cut(err.Error(), " (e.g.")
		return fmt.Errorf("%s: %s; correct the selector", field, cause)
	}
	return nil
}

// Matches reports whether the selector accepts the labels.
func (s *Selector) Matches(set map[string]string) bool {
	return s == nil || s.compiled.Matches(labels.Set(set))
}
