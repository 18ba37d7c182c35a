package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLintNamesAToServicesThatAnotherNamespaceCanWiden(t *testing.T) {
	for rule, isReported := range map[string]bool{
		"egress: [{toServices: [{k8sService: {serviceName: db}}]}]":                        true,
		"egress: [{toServices: [{k8sServiceSelector: {selector: {}}}]}]":                   true,
		"egress: [{toServices: [{k8sService: {serviceName: db, namespace: shop}}]}]":       false,
		"egress: [{toServices: [{k8sServiceSelector: {selector: {}, namespace: shop}}]}]":  false,
		"egress: [{}], egressDeny: [{toServices: [{k8sService: {serviceName: payroll}}]}]": false,
	} {
		_, out, errOut := runWeir(t, "policy", "lint", policyOfDB(t, rule))
		assert.Contains(t, out, "1 policy", errOut)
		assert.Equal(t, isReported, strings.Contains(out, "WL123"), "%s\n%s", rule, out)
	}
}
