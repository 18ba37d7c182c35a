# Written by go generate ./install from the chart. See docs/kubernetes.md.
---
# Source: weir/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: weir, namespace: kube-system}
---
# Source: weir/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: weir-operator, namespace: kube-system}
---
# Source: weir/templates/operator.yaml
# The operator fills in this Secret and the webhook's caBundle.
apiVersion: v1
kind: Secret
metadata: {name: weir-operator-webhook, namespace: kube-system}
---
# Source: weir/templates/agent.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: weir, namespace: kube-system}
data:
  weir.yaml: |
    cgroup-root: /host/cgroup
    cni-conf-dir: /etc/cni/net.d
    cni-exclusive: true
    cni-portmap: true
    health-addr: 127.0.0.1:9880
    history-copy: true
    identity-store: crd
    in-cluster: true
    ipam: kubernetes
    keep-local-store: true
    masquerade: nftables
    node-probe: 1m
    proxy: external
    routing: auto
    service-cidrs:
    - 10.96.0.0/12
---
# Source: weir/templates/routing.yaml
# The agents note the cluster's routing mode here. With "routing: auto", all of them use it.
apiVersion: v1
kind: ConfigMap
metadata: {name: weir-routing, namespace: kube-system}
---
# Source: weir/templates/history.yaml
# This role owns the CRD, so Kubernetes deletes all copies of the history with it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-history}
rules:
- {verbs: [get, list, watch, create, update, patch, delete], apiGroups: [weir.net], resources: [weirhistories]}
- {verbs: [get, create, patch, delete], apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [weirhistories.weir.net]}
- {verbs: [get], apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [weir-history]}
- {verbs: [get, list, watch], apiGroups: [""], resources: [nodes]}
---
# Source: weir/templates/own-kinds.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-own-kinds}
rules:
- {verbs: [get, list, watch, create, update], apiGroups: [weir.net], resources: [weirnodes]}
- {verbs: [get, list, watch, create], apiGroups: [weir.net], resources: [weiridentities]}
- {verbs: [get, create], apiGroups: [weir.net], resources: [weirclaims]}
- {verbs: [list, watch, create, update], apiGroups: [weir.net], resources: [weirendpointslices]}
- verbs: [get]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [weirnodes.weir.net, weiridentities.weir.net, weirclaims.weir.net, weirendpointslices.weir.net]
---
# Source: weir/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir}
rules:
- {verbs: [list, watch], apiGroups: [""], resources: [pods, namespaces, nodes, services]}
- {verbs: [list, watch], apiGroups: [discovery.k8s.io], resources: [endpointslices]}
- {verbs: [list], apiGroups: [networking.k8s.io], resources: [servicecidrs]}
- {verbs: [create], apiGroups: [""], resources: [events]}
- {verbs: [patch], apiGroups: [weir.net], resources: [weirhistories]}
- {verbs: [list, watch], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies, ciliumcidrgroups]}
- {verbs: [list, watch], apiGroups: [networking.k8s.io], resources: [networkpolicies]}
- {verbs: [list, watch], apiGroups: [policy.networking.k8s.io], resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]}
- {verbs: [list], apiGroups: [cilium.io], resources: [ciliumegressgatewaypolicies]} # to warn that they are ignored
---
# Source: weir/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: weir-operator}
rules:
- {verbs: [list, watch], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies, ciliumcidrgroups]}
- {verbs: [list, watch], apiGroups: [networking.k8s.io], resources: [networkpolicies]}
- {verbs: [list, watch], apiGroups: [policy.networking.k8s.io], resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]}
- {verbs: [update], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies/status, ciliumclusterwidenetworkpolicies/status, ciliumcidrgroups/status]}
- {verbs: [update], apiGroups: [policy.networking.k8s.io], resources: [clusternetworkpolicies/status, adminnetworkpolicies/status, baselineadminnetworkpolicies/status]}
- {verbs: [create], apiGroups: [""], resources: [events]}
- {verbs: [delete], apiGroups: [cilium.io], resources: [ciliumclusterwidenetworkpolicies], resourceNames: [weir-learn]}
- {verbs: [get, update], apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], resourceNames: [weir]}
- verbs: [get, create, patch]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [ciliumnetworkpolicies.cilium.io, ciliumclusterwidenetworkpolicies.cilium.io, ciliumcidrgroups.cilium.io]
- verbs: [get, create, patch]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [weirnodes.weir.net, weirpools.weir.net, weiridentities.weir.net, weirclaims.weir.net, weirendpointslices.weir.net]
# With the admission plugin OwnerReferencesPermissionEnforcement, only those who may delete an object can give it an owner.
- verbs: [delete]
  apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [weirnodes.weir.net, weiridentities.weir.net, weirclaims.weir.net, weirendpointslices.weir.net]
- {verbs: [list, watch], apiGroups: [weir.net], resources: [weirpools]}
- {verbs: [list, watch, delete], apiGroups: [weir.net], resources: [weirnodes, weiridentities, weirclaims, weirendpointslices]}
- {verbs: [create, update], apiGroups: [weir.net], resources: [weirclaims, weirendpointslices]}
- {verbs: [patch], apiGroups: [weir.net], resources: [weirnodes/status]}
- {verbs: [list, watch], apiGroups: [""], resources: [pods]}
- {verbs: [list], apiGroups: [networking.k8s.io], resources: [servicecidrs]}
- {verbs: [patch], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies/status, ciliumclusterwidenetworkpolicies/status, ciliumcidrgroups/status]}
- {verbs: [patch], apiGroups: [policy.networking.k8s.io], resources: [clusternetworkpolicies/status, adminnetworkpolicies/status, baselineadminnetworkpolicies/status]}
- {verbs: [get], apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [weir-operator]}
- {verbs: [list, watch, patch], apiGroups: [""], resources: [nodes]}
- {verbs: [patch], apiGroups: [""], resources: [nodes/status]}
---
# Source: weir/templates/team-roles.yaml
# Kubernetes adds these rules to its role view, and so to edit and admin. Kinds without a namespace stay with the cluster's administrators.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: weir-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
rules:
- {verbs: [get, list, watch], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies]}
---
# Source: weir/templates/history.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir-history}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-history}
subjects: [{kind: ServiceAccount, name: weir-operator, namespace: kube-system}]
---
# Source: weir/templates/own-kinds.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir-own-kinds}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-own-kinds}
subjects: [{kind: ServiceAccount, name: weir, namespace: kube-system}]
---
# Source: weir/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir}
subjects: [{kind: ServiceAccount, name: weir, namespace: kube-system}]
---
# Source: weir/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: weir-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: weir-operator}
subjects: [{kind: ServiceAccount, name: weir-operator, namespace: kube-system}]
---
# Source: weir/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: weir-operator, namespace: kube-system}
rules:
- {verbs: [get, update], apiGroups: [""], resources: [secrets], resourceNames: [weir-operator-webhook]}
- {verbs: [create], apiGroups: [coordination.k8s.io], resources: [leases]}
- {verbs: [get, update, patch, delete], apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [weir-operator]}
- {verbs: [list, watch], apiGroups: [""], resources: [pods]}
---
# Source: weir/templates/routing.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: weir-routing, namespace: kube-system}
rules:
- {verbs: [get, patch], apiGroups: [""], resources: [configmaps], resourceNames: [weir-routing]}
- {verbs: [get], apiGroups: [apps], resources: [daemonsets], resourceNames: [weir]} # its age tells an upgrade from a new installation
---
# Source: weir/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: weir-operator, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-operator}
subjects: [{kind: ServiceAccount, name: weir-operator, namespace: kube-system}]
---
# Source: weir/templates/routing.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: weir-routing, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weir-routing}
subjects: [{kind: ServiceAccount, name: weir, namespace: kube-system}]
---
# Source: weir/templates/operator.yaml
apiVersion: v1
kind: Service
metadata: {name: weir-operator, namespace: kube-system}
spec:
  selector: {app.kubernetes.io/name: weir-operator}
  ports: [{port: 443, targetPort: webhook}]
---
# Source: weir/templates/agent.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir, namespace: kube-system}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
        kubectl.kubernetes.io/default-container: agent
        weir.dev/settings: 0856ff4b3693b35a538e1c587e443bc510da3b477693feabce739910535122ce
      labels:
        app.kubernetes.io/name: weir
    spec:
      hostNetwork: true
      enableServiceLinks: false
      serviceAccountName: weir
      priorityClassName: system-node-critical
      tolerations:
      - {"operator":"Exists"}
      - {key: startup-taint.cluster-autoscaler.kubernetes.io/weir, operator: Exists}
      - {key: readiness.k8s.io/weir, operator: Exists}
      - {key: node.weir.net/agent-not-ready, operator: Exists}
      nodeSelector: {"kubernetes.io/os":"linux"}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: weir.dev/uninstall, operator: NotIn, values: ["true"]}
              - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
              - {key: type, operator: NotIn, values: [virtual-kubelet]}
      initContainers:
      - name: install-cni
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE]} # root does not own the folder on all nodes
          seLinuxOptions: {type: spc_t}
        workingDir: /plugins
        volumeMounts: [{name: cni-bin, mountPath: /plugins}]
        command:
        - sh
        - -ec
        - |
          [ -e portmap ] || [ -L portmap ] || { echo "the node lacks the CNI plugin portmap; install it, or set cni.portmap=false"; exit 1; }
          # The runtime may start the plugin at any moment, so the file is replaced in one step.
          cp /bin/weir-cni .weir-cni.new
          sync .weir-cni.new
          mv -f .weir-cni.new weir-cni
      # The mount propagates to the node, so that pinned maps and programs outlive the pod.
      - name: mount-bpffs
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext: {privileged: true}
        volumeMounts: [{name: bpf, mountPath: /sys/fs/bpf, mountPropagation: Bidirectional}]
        command:
        - sh
        - -ec
        - |
          type=$(stat -f -c %t /sys/fs/bpf) bpffs=cafe4a11
          [ "$type" = $bpffs ] || mount -t bpf -o nosuid,nodev,noexec,mode=700 bpf /sys/fs/bpf
      containers:
      - name: agent
        command: [weir-agent]
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext: {privileged: true}
        env:
        - {name: WEIR_CONFIG, value: /etc/weir/weir.yaml}
        - {name: WEIR_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        volumeMounts:
        - {name: settings, mountPath: /etc/weir, readOnly: true}
        - {name: run, mountPath: /run/weir, mountPropagation: Bidirectional}
        - {name: data, mountPath: /var/lib/weir}
        - {name: bpf, mountPath: /sys/fs/bpf}
        - {name: cgroup, mountPath: /host/cgroup}
        - {name: cni-conf, mountPath: "/etc/cni/net.d"}
        resources: {"requests":{"cpu":"100m","memory":"256Mi"}}
        readinessProbe: {httpGet: {host: 127.0.0.1, port: 9880, path: /readyz}, timeoutSeconds: 10, periodSeconds: 5}
        livenessProbe: {httpGet: {host: 127.0.0.1, port: 9880, path: /healthz}, timeoutSeconds: 10, periodSeconds: 30, failureThreshold: 10}
      volumes:
      - {name: settings, configMap: {name: weir}}
      - {name: run, hostPath: {path: /var/run/weir, type: DirectoryOrCreate}}
      - {name: data, hostPath: {path: /var/lib/weir, type: DirectoryOrCreate}}
      - {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
      - {name: cgroup, hostPath: {path: /sys/fs/cgroup, type: Directory}}
      - {name: cni-conf, hostPath: {path: "/etc/cni/net.d", type: DirectoryOrCreate}}
      - {name: cni-bin, hostPath: {path: "/opt/cni/bin", type: DirectoryOrCreate}}
---
# Source: weir/templates/proxy.yaml
# The proxy for HTTP and DNS rules. It has a pod of its own, so that its connections outlive the agent.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir-proxy, namespace: kube-system}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir-proxy}}
  # The new pod takes over the sockets of the old one.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  template:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
      labels:
        app.kubernetes.io/name: weir-proxy
    spec:
      hostNetwork: true
      enableServiceLinks: false
      priorityClassName: system-node-critical
      tolerations:
      - {"operator":"Exists"}
      - {key: startup-taint.cluster-autoscaler.kubernetes.io/weir, operator: Exists}
      - {key: readiness.k8s.io/weir, operator: Exists}
      - {key: node.weir.net/agent-not-ready, operator: Exists}
      nodeSelector: {"kubernetes.io/os":"linux"}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: weir.dev/uninstall, operator: NotIn, values: ["true"]}
              - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
              - {key: type, operator: NotIn, values: [virtual-kubelet]}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 610 # open connections get ten minutes
      containers:
      - name: proxy
        command:
        - weir-proxy
        - --socket=/run/weir/proxy.sock
        - --state-dir=/run/weir/state/proxy
        - --netns=/run/weir/proxy.netns
        - --bpf-root=/sys/fs/bpf/weir
        - --ready-file=/tmp/ready
        - --stay
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          # It drops the last two when it has entered its network namespace.
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, BPF, DAC_OVERRIDE, SYS_ADMIN, SETPCAP]}
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: spc_t}
        resources: {"requests":{"cpu":"50m","memory":"32Mi"}}
        startupProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 150}
        livenessProbe: # a proxy that hangs cannot drain, so it gets no time for that
          exec: {command: [weir-proxy, --ping=/run/weir/proxy.sock]}
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
          terminationGracePeriodSeconds: 2
        volumeMounts:
        - {name: run, mountPath: /run/weir, mountPropagation: HostToContainer}
        - {name: bpf, mountPath: /sys/fs/bpf, mountPropagation: HostToContainer} # the agent's pod may mount it later
      volumes:
      - {name: run, hostPath: {path: /var/run/weir, type: DirectoryOrCreate}}
      - {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
---
# Source: weir/templates/uninstall.yaml
# Removes Weir from each node that gets the label weir.dev/uninstall=true. Its pod is ready when the node is clean.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir-uninstall, namespace: kube-system}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: weir-uninstall}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: weir-uninstall
    spec:
      hostNetwork: true
      enableServiceLinks: false
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      nodeSelector: {kubernetes.io/os: linux, weir.dev/uninstall: "true"}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
              - {key: type, operator: NotIn, values: [virtual-kubelet]}
        podAntiAffinity: # wait until the pods of agent and proxy have gone
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [weir, weir-proxy]}]}
      initContainers:
      - name: cleanup
        command: [weir-agent, cleanup]
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext: {privileged: true}
        env:
        - {name: WEIR_CONFIG, value: /etc/weir/weir.yaml}
        - {name: WEIR_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        volumeMounts:
        - {name: settings, mountPath: /etc/weir, readOnly: true}
        - {name: run, mountPath: /run/weir, mountPropagation: Bidirectional}
        - {name: data, mountPath: /var/lib/weir}
        - {name: bpf, mountPath: /sys/fs/bpf}
        - {name: cgroup, mountPath: /host/cgroup}
        - {name: cni-conf, mountPath: "/etc/cni/net.d"}
      - name: remove-cni
        command: [rm, -f, weir-cni]
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE]} # root does not own the folder on all nodes
          seLinuxOptions: {type: spc_t}
        workingDir: /plugins
        volumeMounts: [{name: cni-bin, mountPath: /plugins}]
      containers:
      - name: done
        command: [sleep, "2147483647"]
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
      volumes:
      - {name: settings, configMap: {name: weir}}
      - {name: run, hostPath: {path: /var/run/weir, type: DirectoryOrCreate}}
      - {name: data, hostPath: {path: /var/lib/weir, type: DirectoryOrCreate}}
      - {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
      - {name: cgroup, hostPath: {path: /sys/fs/cgroup, type: Directory}}
      - {name: cni-conf, hostPath: {path: "/etc/cni/net.d", type: DirectoryOrCreate}}
      - {name: cni-bin, hostPath: {path: "/opt/cni/bin", type: DirectoryOrCreate}}
---
# Source: weir/templates/operator.yaml
apiVersion: apps/v1
kind: Deployment
metadata: {name: weir-operator, namespace: kube-system}
spec:
  replicas: 1
  selector: {matchLabels: {app.kubernetes.io/name: weir-operator}}
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}} # the new pod may need the old one's ports
  template:
    metadata:
      labels:
        app.kubernetes.io/name: weir-operator
    spec:
      hostNetwork: true
      enableServiceLinks: false
      serviceAccountName: weir-operator
      priorityClassName: system-cluster-critical
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: node-role.kubernetes.io/master, operator: Exists}
      - {key: node-role.kubernetes.io/etcd, operator: Exists}
      - {key: CriticalAddonsOnly, operator: Exists}
      - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}
      - {key: node.cluster.x-k8s.io/uninitialized, operator: Exists}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoSchedule}
      - {key: node.kubernetes.io/network-unavailable, operator: Exists}
      - {key: startup-taint.cluster-autoscaler.kubernetes.io/weir, operator: Exists}
      - {key: readiness.k8s.io/weir, operator: Exists}
      - {key: node.weir.net/agent-not-ready, operator: Exists}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532}
      containers:
      - name: operator
        command:
        - weir-operator
        - --namespace=kube-system
        - --webhook-addr=:9443
        - --health-addr=127.0.0.1:9881
        - --own-kinds
        - --history-days=35
        - --history-owner-role=weir-history
        - --taints
        - --owner-role=weir-operator
        image: "localhost/weir:0.9.0-dev"
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        resources: {"requests":{"cpu":"50m","memory":"192Mi"}}
        ports:
        - {name: webhook, containerPort: 9443}
        readinessProbe: {httpGet: {host: 127.0.0.1, port: 9881, path: /readyz}, timeoutSeconds: 5}
        livenessProbe: {httpGet: {host: 127.0.0.1, port: 9881, path: /healthz}, timeoutSeconds: 5, failureThreshold: 6}
---
# Source: weir/templates/operator.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: weir}
webhooks:
- name: policies.weir.dev
  clientConfig: {service: {name: weir-operator, namespace: kube-system, path: /validate}}
  admissionReviewVersions: [v1]
  failurePolicy: Ignore # the agents check every policy again
  timeoutSeconds: 2
  sideEffects: None
  matchConditions: # the emergency switch must not wait for an operator
  - {name: not-the-switch, expression: "request.kind.kind != 'CiliumClusterwideNetworkPolicy' || object.metadata.?name.orValue('') != 'weir-allow-all'"}
  rules:
  - {operations: [CREATE, UPDATE], scope: "*", apiVersions: ["*"], apiGroups: [cilium.io], resources: [ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies, ciliumcidrgroups]}
  - {operations: [CREATE, UPDATE], scope: "*", apiVersions: ["*"], apiGroups: [networking.k8s.io], resources: [networkpolicies]}
  - {operations: [CREATE, UPDATE], scope: "*", apiVersions: ["*"], apiGroups: [policy.networking.k8s.io], resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]}
---
# Source: weir/templates/history.yaml
# All agents share one account, but the token of each names its node. A refused patch does not show the object.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: weir-own-history}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [weir.net], apiVersions: ["*"], operations: [UPDATE], resources: [weirhistories]}]
  matchConditions:
  - {name: agents, expression: 'request.userInfo.username == "system:serviceaccount:kube-system:weir"'}
  validations:
  - expression: request.name == request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")
    message: an agent may write only the WeirHistory of its own node
  - expression: object.spec == oldObject.spec
    message: only the operator may change the spec of a WeirHistory
---
# Source: weir/templates/host-policies.yaml
# Refuses a host policy that no agent would enforce. If you turn host-policy on by hand, change "true" below to "false".
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: weir-host-policies}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [cilium.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [ciliumclusterwidenetworkpolicies]}]
  matchConditions:
  - {name: host-policy-is-off, expression: "true"}
  - name: rules-change
    expression: oldObject == null || dyn(object).?spec != dyn(oldObject).?spec || dyn(object).?specs != dyn(oldObject).?specs
  variables:
  - {name: spec, expression: "dyn(object).?spec.orValue(null)"}
  - {name: specs, expression: "dyn(object).?specs.orValue(null)"}
  validations:
  - expression: >-
      (variables.spec == null || variables.spec.?nodeSelector.orValue(null) == null) &&
      (variables.specs == null || variables.specs.all(rule, rule == null || rule.?nodeSelector.orValue(null) == null))
    message: >-
      a policy with a nodeSelector would have no effect, because host policy is off;
      first set the Helm value hostPolicy=audit, see https://weirnet.github.io/weir/host-policy/#switch-it-on
---
# Source: weir/templates/own-kinds.yaml
# All agents share one account, but the token of each names its node.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: weir-own-node}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [weir.net], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [weirnodes, weirendpointslices, weirclaims]}]
  matchConditions:
  - {name: agents, expression: 'request.userInfo.username == "system:serviceaccount:kube-system:weir"'}
  variables:
  - {name: node, expression: 'request.userInfo.?extra[?"authentication.kubernetes.io/node-name"][?0].orValue("")'}
  - {name: name, expression: object.metadata.name}
  validations:
  - expression: request.kind.kind != "WeirNode" || variables.name == variables.node
    message: an agent may write only the WeirNode of its own node
  - expression: >-
      request.kind.kind != "WeirEndpointSlice" || dyn(object).spec.node == variables.node &&
      variables.name.startsWith(variables.node + "-") && variables.name.substring(size(variables.node) + 1).matches("^[0-9]+$")
    message: an agent may write only the WeirEndpointSlices of its own node
  - expression: request.kind.kind != "WeirClaim" || variables.name.startsWith("identity-")
    message: an agent may claim only identity numbers
---
# Source: weir/templates/history.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: weir-own-history}
spec: {policyName: weir-own-history, validationActions: [Deny]}
---
# Source: weir/templates/host-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: weir-host-policies}
spec: {policyName: weir-host-policies, validationActions: [Deny]}
---
# Source: weir/templates/own-kinds.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: weir-own-node}
spec: {policyName: weir-own-node, validationActions: [Deny]}
