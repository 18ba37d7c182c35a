package objects

import (
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// The annotations of Kubernetes that limit a pod's bandwidth: quantities in bits per
// second, from 1k to 1P (kubernetes.io, "Network Plugins", traffic shaping).
const (
	annotationIngress = "kubernetes.io/ingress-bandwidth"
	annotationEgress  = "kubernetes.io/egress-bandwidth"
)

// bandwidthOf reads the bandwidth limits in a pod's annotations.
func bandwidthOf(annotations map[string]string) (out workload.Bandwidth) {
	if len(annotations) == 0 {
		return out
	}
	for key, asked := range map[string]*workload.Rate{annotationIngress: &out.Ingress, annotationEgress: &out.Egress} {
		text, ok := annotations[key]
		if !ok {
			continue
		}
		rate, err := parseRate(text)
		if err != nil {
			*asked = workload.Rate{Problem: fmt.Sprintf("annotation %s: %v", key, err)}
			continue
		}
		*asked = workload.Rate{Given: rate}
	}
	return out
}

func parseRate(text string) (uint64, error) {
	if !k8s.ShortQuantity(text) {
		return 0, errors.New("the value has too many digits; give a quantity such as 10M")
	}
	q, err := resource.ParseQuantity(text)
	if err != nil {
		return 0, fmt.Errorf("%q is not a quantity; give one such as 10M", text)
	}
	if q.Sign() <= 0 {
		return 0, fmt.Errorf("%q is not between 1k and 1P (bits per second)", text)
	}
	rate := uint64(q.Value()) // rounds up, and ends at 2^63-1
	if err := types.CheckRate(rate); err != nil {
		return 0, fmt.Errorf("%q is not between 1k and 1P (bits per second)", text)
	}
	return rate, nil
}
