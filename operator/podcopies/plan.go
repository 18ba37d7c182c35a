package podcopies

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// plan returns the slices to write, and whether they leave no gap that is due.
func (p *Publisher) plan() (writes []slice, isComplete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	isComplete = true
	for key, open := range p.open {
		if open.copy == nil && p.isDue(key) {
			isComplete = false
		}
	}
	if !p.isDirty {
		return nil, isComplete
	}

	wanted := make(map[string]*v1alpha1.PodCopy, len(p.open))
	for key, open := range p.open {
		wanted[key] = open.copy
	}
	for _, s := range place(p.slicesOfCopies(), wanted) {
		if had := p.own[s.Name]; had == nil || !slices.EqualFunc(had.Spec.Pods, s.Spec.Pods, isSameCopy) {
			writes = append(writes, s)
		}
	}
	p.isDirty = len(writes) > 0
	return writes, isComplete
}

func isSameCopy(a, b v1alpha1.PodCopy) bool { return reflect.DeepEqual(a, b) }

// place returns the slices with the wanted copies, and with new slices if these do not fit. It leaves a pod
// whose wanted copy is nil as it is. It changes all and wanted, but not the former lists of copies.
func place(all []slice, wanted map[string]*v1alpha1.PodCopy) []slice {
	taken := map[string]bool{}
	for i := range all {
		var stay []v1alpha1.PodCopy
		for _, former := range all[i].Spec.Pods {
			now, isWanted := wanted[former.Pod]
			delete(wanted, former.Pod) // a second copy goes
			if now != nil {
				stay = append(stay, *now)
			} else if isWanted {
				stay = append(stay, former)
			}
		}
		all[i].Spec.Pods = stay
		taken[all[i].Name] = true
	}

	maps.DeleteFunc(wanted, func(_ string, c *v1alpha1.PodCopy) bool { return c == nil })
	var fresh []v1alpha1.PodCopy
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		fresh = append(fresh, *wanted[key])
	}

	// The present slices are filled first, because each further one is an object that all agents read.
	for i := range all {
		fresh = fill(&all[i], fresh)
	}
	for number := 0; len(fresh) > 0; number++ {
		name := fmt.Sprintf("%s.%d", v1alpha1.PublisherSlice, number)
		if taken[name] {
			continue
		}
		added := slice{ObjectMeta: metav1.ObjectMeta{Name: name}}
		fresh = fill(&added, fresh)
		all = append(all, added)
	}
	return all
}

// fill adds as many copies to a slice as fit, and returns the others.
func fill(s *slice, copies []v1alpha1.PodCopy) []v1alpha1.PodCopy {
	room := max(0, v1alpha1.SliceSize-len(s.Spec.Pods))
	fitting := min(room, len(copies))
	s.Spec.Pods = append(s.Spec.Pods, copies[:fitting]...)
	return copies[fitting:]
}
