package lbconfig

import (
	"cmp"
	"fmt"
	"regexp"
)

// L2Policy is the spec of a CiliumL2AnnouncementPolicy.
type L2Policy struct {
	NodeSelector    *Selector `json:"nodeSelector"`
	ServiceSelector *Selector `json:"serviceSelector"`
	LoadBalancerIPs bool      `json:"loadBalancerIPs"`
	ExternalIPs     bool      `json:"externalIPs"`
	Interfaces      []string  `json:"interfaces"`
}

func (p *L2Policy) complete() error {
	for i, pattern := range p.Interfaces {
		if _, err := regexp.Compile(pattern); err != nil {
			return fmt.Errorf("interfaces[%d]: %w; give a regular expression such as ^eth", i, err)
		}
	}
	return cmp.Or(p.NodeSelector.compile("nodeSelector"), p.ServiceSelector.compile("serviceSelector"))
}
