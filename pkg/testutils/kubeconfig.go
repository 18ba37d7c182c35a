package testutils

import "os"

// Without an agent, weir asks the cluster of the kubeconfig. No test, and no program that it starts, may find the developer's.
func init() {
	if err := os.Setenv("KUBECONFIG", os.DevNull); err != nil {
		panic(err)
	}
}
