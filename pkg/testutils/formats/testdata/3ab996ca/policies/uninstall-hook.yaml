---
# Source: weir/templates/uninstall-hook.yaml
# "helm uninstall" first runs the DaemonSet weir-uninstall on all nodes. The rights for that exist only meanwhile.
apiVersion: v1
kind: ServiceAccount
metadata: {"annotations":{"helm.sh/hook":"pre-delete","helm.sh/hook-delete-policy":"before-hook-creation,hook-succeeded,hook-failed"},"name":"weir-uninstall","namespace":"kube-system"}
---
# Source: weir/templates/uninstall-hook.yaml
# Helm creates this only when the Job has ended. So if the Job finds it, the hooks were applied as ordinary objects,
# for example from "helm template --dry-run=server", and it removes nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: weir-rendered
  namespace: kube-system
  annotations: {"helm.sh/hook":"pre-delete","helm.sh/hook-delete-policy":"before-hook-creation,hook-succeeded,hook-failed","helm.sh/hook-weight":"2"}
---
# Source: weir/templates/uninstall-hook.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {"annotations":{"helm.sh/hook":"pre-delete","helm.sh/hook-delete-policy":"before-hook-creation,hook-succeeded,hook-failed"},"name":"weir-uninstall","namespace":"kube-system"}
rules:
- {verbs: [delete], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir]}
- {verbs: [patch], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir-uninstall]}
- {verbs: [get], apiGroups: [""], resources: [configmaps], resourceNames: [weir-rendered]}
---
# Source: weir/templates/uninstall-hook.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {"annotations":{"helm.sh/hook":"pre-delete","helm.sh/hook-delete-policy":"before-hook-creation,hook-succeeded,hook-failed"},"name":"weir-uninstall","namespace":"kube-system"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-uninstall}
subjects: [{kind: ServiceAccount, name: weir-uninstall, namespace: kube-system}]
---
# Source: weir/templates/uninstall-hook.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: weir-uninstall
  namespace: kube-system
  annotations: {"helm.sh/hook":"pre-delete","helm.sh/hook-delete-policy":"before-hook-creation,hook-succeeded,hook-failed","helm.sh/hook-output-log-policy":"hook-failed","helm.sh/hook-weight":"1"}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 280 # a hook that waits for its image must not remove Weir days later
  template:
    spec:
      hostNetwork: true
      enableServiceLinks: false
      serviceAccountName: weir-uninstall
      priorityClassName: system-cluster-critical
      restartPolicy: Never
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: CriticalAddonsOnly, operator: Exists}
      - {key: startup-taint.cluster-autoscaler.kubernetes.io/weir, operator: Exists}
      - {key: readiness.k8s.io/weir, operator: Exists}
      - {key: node.weir.net/agent-not-ready, operator: Exists}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532}
      containers:
      - name: uninstall
        command:
        - weir-operator
        - uninstall
        - --namespace=kube-system
        - --unless-configmap=weir-rendered
        image: "localhost/weir:0.8.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        resources: {"requests":{"cpu":"10m","memory":"64Mi"}}


