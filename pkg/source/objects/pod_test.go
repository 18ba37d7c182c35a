package objects

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

func TestAllContainersHaveHostPortsAndThoseThatStayWin(t *testing.T) {
	container := func(hostPort, target int32) corev1.Container {
		return corev1.Container{Ports: []corev1.ContainerPort{{HostPort: hostPort, ContainerPort: target}}}
	}
	sidecar := container(7002, 82)
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)

	require.Equal(t, []workload.HostPort{
		{Proto: types.ProtoTCP, Port: 7001, Target: 81},
		{Proto: types.ProtoTCP, Port: 7002, Target: 82},
		{Proto: types.ProtoTCP, Port: 7003, Target: 93},
	}, podHostPorts(&corev1.PodSpec{
		InitContainers: []corev1.Container{container(7001, 91), container(7002, 92), container(7003, 93), sidecar},
		Containers:     []corev1.Container{container(7001, 81)},
	}))
}
