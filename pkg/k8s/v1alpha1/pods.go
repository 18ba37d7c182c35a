package v1alpha1

const (
	// PublisherSlice is the name of the slice that has the Publisher. The operator's other slices
	// are named like it, with a dot and a number. No slice of a node can have such a name.
	PublisherSlice = "pods"
	// NoWorkload is the Workload of a pod without a controller.
	NoWorkload = "-"
)

// Description has what the Pod object says about a pod. An entry without a workload has none.
type Description struct {
	// Workload is the pod's controller as KIND/NAME, or "-".
	Workload string `json:"workload,omitempty"`
	// Labels are all labels of the Pod, also those that no identity has, as KEY=VALUE,KEY=VALUE in the order of their keys.
	Labels         string `json:"labels,omitempty"`
	ServiceAccount string `json:"serviceAccount,omitempty"`
}

// PodCopy is a Pod that no entry describes as it is.
type PodCopy struct {
	// Pod is NAMESPACE/NAME.
	Pod string `json:"pod"`
	UID string `json:"uid,omitempty"`
	// Deleted says that the Pod with this UID is gone, although an entry still describes it.
	Deleted bool `json:"deleted,omitempty"`

	Description `json:",inline"`
	Node        string     `json:"node,omitempty"`
	Phase       string     `json:"phase,omitempty"`
	HostNetwork bool       `json:"hostNetwork,omitempty"`
	Addresses   []string   `json:"addresses,omitempty"`
	Ports       []Port     `json:"ports,omitempty"`
	HostPorts   []HostPort `json:"hostPorts,omitempty"`
}

// HostPort is a port of the node that leads to a port of a pod.
type HostPort struct {
	// Address is empty for all addresses of the node.
	Address string `json:"address,omitempty"`
	Proto   string `json:"proto"`
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=65535
	Port uint16 `json:"port"`
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=65535
	Target uint16 `json:"target"`
}

// Publisher asks the nodes to describe their pods. Only a CRD that has the fields for that keeps it.
type Publisher struct {
	// Renewal grows each time that the operator finds all Pods of the cluster in the slices.
	Renewal int64 `json:"renewal,omitempty"`
}

// OfOperator reports whether the operator writes the slice.
func (s *SliceSpec) OfOperator() bool { return s.Node == "" }

// HasPublisher reports whether the slice, which may be nil, is the operator's one with the Publisher.
func (s *WeirEndpointSlice) HasPublisher() bool {
	return s != nil && s.Name == PublisherSlice && s.Spec.OfOperator() && s.Spec.Publisher != nil
}

// Renewal returns that of the slice's Publisher. It is 0 if the slice is nil, or was never renewed.
func (s *WeirEndpointSlice) Renewal() int64 {
	if !s.HasPublisher() {
		return 0
	}
	return s.Spec.Publisher.Renewal
}
