package lint

import (
	"fmt"

	"github.com/weirnet/weir/pkg/policy/api"
)

// servicesAnywhere reports the members of toServices that anybody can widen by creating a Service in their own namespace.
func (l *linter) servicesAnywhere(p part, s *api.Rule) {
	for i, rule := range s.Egress {
		for j, service := range rule.ToServices {
			var field, which string
			switch named, selected := service.K8sService, service.K8sServiceSelector; {
			case selected != nil && selected.Namespace == "":
				field, which = "k8sServiceSelector", "with these labels"
			case selected == nil && named != nil && named.ServiceName != "" && named.Namespace == "":
				field, which = "k8sService", "named "+named.ServiceName
			default:
				continue
			}

			path := fmt.Sprintf("%s.egress[%d].toServices[%d].%s", p.path, i, j, field)
			l.report(p, serviceAnywhere, path, "add the namespace of the Service",
				"without a namespace, the rule allows the backends of every Service %s, also of one that another team creates", which)
		}
	}
}
