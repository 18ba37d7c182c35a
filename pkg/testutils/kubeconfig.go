package testutils

import (
	"errors"
	"os"
)

// Without an agent, weir asks the cluster of the kubeconfig. No test, and no program that it starts, may find the developer's.
func init() {
	if err := errors.Join(os.Setenv("KUBECONFIG", os.DevNull), os.Unsetenv("KUBERNETES_SERVICE_HOST")); err != nil {
		panic(err)
	}
}
