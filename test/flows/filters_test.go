package flows

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// filters tries each field on a real flow, as FIELD=VALUE|OTHER: the flow has only the first value.
func (s *site) filters(t *testing.T) {
	for flags, fields := range map[string]string{
		"--type verdict --to svc:t/cache": `source_pod=t/w|t/f destination_service=t/ca|u/ namespace=t|u cluster_name=default|other
			workload=Deployment/cache|Job/ source_label=pod=web,!x|pod!=web ip=0.0.0.0/0|203.0.113.0/24 destination_port=80|8000 identity=IDENTITY|1
			verdict=forwarded|deny traffic_direction=egress|ingress protocol=tcp|udp ip_version=ipv4|ipv6 tcp_flags=SYN|SYN,ACK event_type=5|1
			node_name=*/n1|n2 node_labels=!zone|zone interface=0|eth0 encrypted=false|true reply=false|true type=verdict|drop`,
		"--type drop --port 66":                   `policy=t/api|t/x kind=CiliumNetworkPolicy|NetworkPolicy rule=RULE|999999 endpoint=ENDPOINT|4000 drop_reason_desc=181|133`,
		"--http-path /private* --verdict deny":    `http_method=GET|PUT http_status_code=4+|5+ http_path=^/priv|^/pub http_url=:8080/p|:80/`,
		"--proto dns":                             `dns_query=^pay\.test\.$|^test`,
		"--dns *.test --to world --verdict allow": `destination_fqdn=*.test|*.org`,
	} {
		e := s.newest(t, flags)
		numbers := strings.NewReplacer("IDENTITY", fmt.Sprint(e.Source.Identity), "RULE", fmt.Sprint(e.Rule.ID), "ENDPOINT", fmt.Sprint(e.Endpoint))
		for field := range strings.FieldsSeq(numbers.Replace(fields)) {
			name, values, _ := strings.Cut(field, "=")
			for i, value := range strings.Split(values, "|") {
				out := s.weir(t, 0, fmt.Sprintf("observe -o json --filter uuid=%s --filter %s=%s", e.UUID, name, value))
				assert.Equal(t, i == 0, strings.Contains(out, e.UUID), "%s=%s on %+v", name, value, e)
			}
		}
	}
}
