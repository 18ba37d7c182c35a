package kubeclient

import (
	"fmt"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Merge returns a kubeconfig that has the current context of each file under a new name. The first one is current.
func Merge(names, files []string) ([]byte, error) {
	merged := clientcmdapi.NewConfig()
	merged.CurrentContext = names[0]

	for i, name := range names {
		file, err := (&clientcmd.ClientConfigLoadingRules{ExplicitPath: files[i]}).Load()
		if err != nil {
			return nil, err
		}
		current := file.Contexts[file.CurrentContext]
		if current == nil {
			return nil, fmt.Errorf("%s has no current context", files[i])
		}

		merged.Clusters[name] = file.Clusters[current.Cluster]
		merged.AuthInfos[name] = file.AuthInfos[current.AuthInfo]
		merged.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name}
	}
	return clientcmd.Write(*merged)
}
