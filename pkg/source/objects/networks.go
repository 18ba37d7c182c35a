package objects

// NetworkAnnotations ask Multus to give a pod a further network, or another one. No policy covers these interfaces.
var NetworkAnnotations = []string{"k8s.v1.cni.cncf.io/networks", "v1.multus-cni.io/default-network"}

// OnlyNetworkAnnotations returns those of NetworkAnnotations that have a text; nil if there is none.
func OnlyNetworkAnnotations(annotations any) (found map[string]string) {
	all, _ := annotations.(map[string]any)
	for _, key := range NetworkAnnotations {
		text, _ := all[key].(string)
		if text == "" {
			continue
		}

		if found == nil {
			found = map[string]string{}
		}
		found[key] = text
	}
	return found
}
