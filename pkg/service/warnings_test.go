package service

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

func TestManyMildProblemsDoNotHideARefusal(t *testing.T) {
	var plan []loadbalancer.Service
	for i := range 100 {
		plan = append(plan, loadbalancer.Service{Service: &workload.Service{Namespace: "x", Name: fmt.Sprint(i)}, OfPod: true, Problems: []string{"mild"}})
	}
	plan[99].Refusals = []string{"cut"}
	got := warningsOf(plan)
	require.Len(t, got, maxWarnings)
	require.Equal(t, health.Warning{Subject: "x/99", Text: "Service x/99: cut", Breaks: health.BreaksPods, Next: "weir service get x/99"}, got[0])
	require.Regexp(t, `^96 other Services have problems: x/3, x/4, .* x/22, \.\.\.$`, got[maxWarnings-1].Text)
}
