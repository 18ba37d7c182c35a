// Package conformance runs the unchanged suite of network-policy-api, with all its features. The suite's own entry point has no flags
// for its time limits, which are too short for a whole cluster on a busy machine.
package conformance

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/network-policy-api/apis/v1beta1"
	"sigs.k8s.io/network-policy-api/conformance/tests"
	"sigs.k8s.io/network-policy-api/conformance/utils/config"
	"sigs.k8s.io/network-policy-api/conformance/utils/suite"
)

func TestSuite(t *testing.T) {
	kubeconfig, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	require.NoError(t, err)
	objects, err := client.New(kubeconfig, client.Options{})
	require.NoError(t, err)
	require.NoError(t, v1beta1.Install(objects.Scheme()))

	s := suite.New(suite.Options{
		Client:                     objects,
		ClientSet:                  kubernetes.NewForConfigOrDie(kubeconfig),
		KubeConfig:                 *kubeconfig,
		EnableAllSupportedFeatures: true,
		TimeoutConfig:              config.TimeoutConfig{PokeTimeout: time.Minute, NamespacesMustBeReady: 15 * time.Minute},
	})
	s.Setup(t)
	s.Run(t, tests.ConformanceTests)
}
