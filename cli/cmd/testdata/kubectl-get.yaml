# Written by hand in the shape of: kubectl get all,anp -o yaml --show-managed-fields
apiVersion: v1
items:
- apiVersion: v1
  kind: Pod
  metadata:
    creationTimestamp: "2026-01-02T03:04:05Z"
    generateName: web-7d4b9c-
    labels: {app: web, pod-template-hash: 7d4b9c}
    managedFields:
    - apiVersion: v1
      fieldsType: FieldsV1
      fieldsV1:
        f:spec:
          f:containers:
            k:{"name":"web"}:
              .: {}
      manager: kube-controller-manager
      operation: Update
      time: "2026-01-02T03:04:05Z"
    name: web-7d4b9c-x2x9z
    namespace: shop
    ownerReferences:
    - {apiVersion: apps/v1, blockOwnerDeletion: true, controller: true, kind: ReplicaSet, name: web-7d4b9c, uid: 5b1e}
    resourceVersion: "4711"
  spec:
    containers:
    - {image: web, name: web, ports: [{containerPort: 80, protocol: TCP}], resources: {}}
    nodeName: worker-1
    serviceAccount: default
    serviceAccountName: default
  status:
    conditions:
    - {lastProbeTime: null, lastTransitionTime: "2026-01-02T03:04:09Z", status: "True", type: Ready}
    phase: Running
    podIP: 10.244.1.7
    podIPs:
    - ip: 10.244.1.7
- apiVersion: apps/v1
  kind: Deployment
  metadata: {generation: 2, name: web, namespace: shop}
  spec:
    replicas: 1
    selector: {matchLabels: {app: web}}
    template:
      metadata: {creationTimestamp: null, labels: {app: web}}
      spec:
        containers:
        - {image: web, name: web, ports: [{containerPort: 80, protocol: TCP}], resources: {}}
  status: {availableReplicas: 1}
- apiVersion: policy.networking.k8s.io/v1alpha1
  kind: AdminNetworkPolicy
  metadata: {generation: 1, name: guard}
  spec:
    egress:
    - {action: Deny, name: metadata, to: [{networks: [169.254.169.254/32]}]}
    priority: 10
    subject: {namespaces: {}}
  status: {conditions: []}
kind: List
metadata:
  resourceVersion: ""
