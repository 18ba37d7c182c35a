---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: alertmanagerconfigs.monitoring.coreos.com
  creationTimestamp: null
spec:
  group: monitoring.coreos.com
  names: {kind: AlertmanagerConfig, listKind: AlertmanagerConfigList, plural: alertmanagerconfigs}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          kind:
            type: string
          matchType:
            enum:
            - '!='
            - =
            - =~
            type: string
