package migration

const noPodPools = "all pods of a node get their addresses from one pool; do without pools for single pods"

// settingRules covers the values of Cilium's chart and the keys of cilium-config, as of Cilium 1.17 to 1.20.
var settingRules = []rule{
	// Empty defaults of names that need a step.
	{Tuning, `labels=off cni.configMap=off read-cni-conf=off hubble-export-file-path=off hubble-flowlogs-config-path=off
		nodePort.addresses=off nodeport-addresses=off tunnelPort=0|8472 tunnel-port=0|8472 nodeinit.startup.preScript=off
		nodeinit.startup.postScript=off`, ""},

	{Unsupported, `ipam.mode=eni|azure|alibabacloud|delegated-plugin|crd ipam=eni|azure|alibabacloud|delegated-plugin|crd
		eni.enabled=true azure.enabled=true alibabacloud.enabled=true`,
		"Weir takes no pod addresses from a cloud; run the cloud's plugin with kube-proxy, and add Weir as in https://weirnet.github.io/weir/chained/#install"},
	{Unsupported, `ipam.mode=multi-pool ipam=multi-pool`, noPodPools},
	{Step, `clustermesh.useAPIServer=true clustermesh.config.enabled=true clustermesh-enable-*=true`,
		"Weir cannot join a cluster that runs Cilium; connect the peers by load balancers until all run Weir, then follow https://weirnet.github.io/weir/mesh/#join"},
	{Works, `egressGateway.enabled=true enable-egress-gateway=true enable-ipv4-egress-gateway=true`, ""},
	{Unsupported, `authentication.mutual.spire.enabled=true mesh-auth-mutual-enabled=true`,
		"Weir has no mutual authentication; do without it"},
	{Unsupported, `encryption.type=ztunnel enable-ztunnel=true`,
		"Weir runs no ztunnel; use WireGuard as in https://weirnet.github.io/weir/encryption/#what-is-encrypted"},
	{Unsupported, `encryption.nodeEncryption=true encrypt-node=true`,
		"Weir does not encrypt the nodes' own traffic; see https://weirnet.github.io/weir/encryption/#what-is-encrypted"},
	{Unsupported, `vtep.enabled=true enable-vtep=true nat46x64Gateway.enabled=true enable-nat46x64-gateway=true l2podAnnouncements.enabled=true
		enable-l2-pod-announcements=true bpf.lbExternalClusterIP=true bpf-lb-external-clusterip=true defaultLBServiceIPAM=none|nodeipam
		default-lb-service-ipam=none|nodeipam`, "Weir lacks this function; turn it off in Cilium first, and see what depends on it"},

	{Step, `bgp.enabled=true bgp-announce-*=true`,
		"Weir does not read the ConfigMap bgp-config; rewrite it as in https://weirnet.github.io/weir/load-balancers/#bgp"},
	{Step, `ingressController.enabled=true enable-ingress-controller=true`,
		"Weir serves no Ingress; install another controller for the class cilium, and name its pods in ingress-pods"},
	{Step, `policyAuditMode=true policy-audit-mode=true`,
		"Weir will enforce the policies that Cilium only audits; correct them first"},
	{Step, `ipMasqAgent.enabled=true enable-ip-masq-agent=true`,
		"Weir does not read that configuration; copy its prefixes to the setting non-masquerade-cidrs"},
	{Step, `policyCIDRMatchMode=nodes policy-cidr-match-mode=nodes`,
		"the CIDRs of cilium.io policies match no nodes in Weir; add the entities host and remote-node"},
	{Step, `cni.customConf=true custom-cni-conf=true cni.configMap cni.readCniConf read-cni-conf`,
		"Weir writes its own CNI configuration; see whether yours has further plugins"},
	{Step, `hubble.export.static.enabled=true hubble.export.dynamic.enabled=true hubble-export-file-path hubble-flowlogs-config-path`,
		"the export of flows is not carried over; set flow-export as in https://weirnet.github.io/weir/flows/#export"},
	{Step, `labels`, "Weir's filter of labels has prefixes and no expressions; write yours into the setting labels"},
	{Step, `nodePort.addresses nodeport-addresses`,
		"Weir serves node ports at all addresses of the Node object; see whether that is wanted, and give further prefixes in the setting nodeport-addresses"},
	{Step, `tunnelPort tunnel-port`, "the port of the tunnel is not carried over; open Weir's, as in https://weirnet.github.io/weir/cluster/#choose-native-routing-or-vxlan"},
	{Step, `nativeRoutingCIDRFromClusterPool=true`, "that prefix is not carried over; copy the pool's CIDRs to the setting non-masquerade-cidrs"},
	{Step, `nodeinit.startup.*`, "Weir runs no scripts on the nodes; run yours in another way"},

	{Works, `kubeProxyReplacement=true|strict|false|disabled kube-proxy-replacement=true|strict|false|disabled k8sServiceHost
		k8sServicePort cluster.name cluster-name MTU mtu ipam.mode=kubernetes|cluster-pool ipam=kubernetes|cluster-pool
		ipam.operator.clusterPool* cluster-pool-* routingMode=native|tunnel| routing-mode=native|tunnel tunnel=disabled|vxlan|geneve
		autoDirectNodeRoutes auto-direct-node-routes ipv4NativeRoutingCIDR ipv6NativeRoutingCIDR ipv4-native-routing-cidr
		ipv6-native-routing-cidr ipv4.enabled ipv6.enabled enable-ipv4 enable-ipv6 enableIPv4Masquerade enableIPv6Masquerade
		enable-ipv4-masquerade enable-ipv6-masquerade cni.exclusive cni-exclusive cni.binPath cni.confPath cni.chainingMode
		cni-chaining-mode loadBalancer.algorithm bpf-lb-algorithm loadBalancer.mode=snat|dsr|hybrid bpf-lb-mode=snat|dsr|hybrid
		bpf.lbModeAnnotation bpf-lb-mode-annotation l2announcements.enabled enable-l2-announcements bgpControlPlane.enabled
		enable-bgp-control-plane enableLBIPAM=true enable-lb-ipam=true defaultLBServiceIPAM=lbipam default-lb-service-ipam=lbipam
		socketLB.* bpf-lb-sock* nodePort.enabled nodePort.range enable-node-port node-port-range externalIPs.enabled
		enable-external-ips hostPort.enabled enable-host-port sessionAffinity enable-session-affinity enable-internal-traffic-policy
		enable-svc-source-range-check enable-health-check-nodeport kubeProxyReplacementHealthzBindAddr
		kube-proxy-replacement-healthz-bind-address encryption.enabled encryption.type=wireguard|ipsec enable-wireguard enable-ipsec
		hostFirewall.enabled enable-host-firewall policyEnforcementMode=default|always|never enable-policy=default|always|never
		enable-k8s-networkpolicy=true enable-non-default-deny-policies=true enable-source-ip-verification=true l7Proxy
		enable-l7-proxy sctp.enabled enable-sctp nodeSelectorLabels enable-node-selector-labels bandwidthManager.enabled
		enable-bandwidth-manager hubble.enabled enable-hubble hubble.relay.enabled hubble.metrics.enabled hubble-metrics
		prometheus.enabled prometheus-serve-addr k8s.apiServerURLs k8s-api-server-urls policyDenyResponse=none|icmp
		policy-deny-response=none|icmp bpf-ct-timeout-regular-any bpf-ct-timeout-service-any k8sNetworkPolicy.enabled=true
		k8sClusterNetworkPolicy.enabled enable-k8s-cluster-network-policy enableNonDefaultDenyPolicies=true
		daemon.enableSourceIPVerification=true enableInternalTrafficPolicy svcSourceRangeCheck nodePort.enableHealthCheck`, ""},

	{Works, `hubble.ui.enabled=true`, "the values turn on Weir's own page of flows; give it an address as in https://weirnet.github.io/weir/flows/#in-the-cluster"},
	// Functions that are off, and the options of those that other rules or their objects decide.
	{Tuning, `eni.* azure.* alibabacloud.* ipam.multiPool* ipam.operator.autoCreate* clustermesh.* clustermesh-* max-connected-clusters
		cluster.id cluster-id egressGateway.* egress-gateway-* enable-egress-gateway=off enable-ipv4-egress-gateway=off
		authentication.* mesh-auth-* encryption.nodeEncryption=off encrypt-node=off encryption.wireguard.* wireguard-* vtep.* vtep-*
		enable-vtep=off nat46x64Gateway.enabled=off enable-nat46x64-gateway=off l2podAnnouncements.* bpf.lbExternalClusterIP=off
		bpf-lb-external-clusterip=off bgp.* ingressController.* ingress-* enable-ingress-* enforce-ingress-https gatewayAPI.*
		gateway-api-* enable-gateway-api* envoyConfig.* enable-envoy-config loadBalancer.l7.* loadbalancer-l7* policyAuditMode=off
		policy-audit-mode=off ipMasqAgent.* policyCIDRMatchMode=off policy-cidr-match-mode=off cni.customConf=off custom-cni-conf=off
		localRedirectPolicy localRedirectPolicies.* enable-local-redirect-policy bgpControlPlane.secretsNamespace.*
		bgpControlPlane.statusReport.* bgp-secrets-namespace enable-bgp-control-plane-status-report bgp-router-id-allocation-*
		enable-bgp-legacy-origin-attribute l2announcements.lease* l2-announcements-* nodeIPAM.enabled enable-node-ipam
		loadBalancer.standalone=off enable-health-check-loadbalancer-ip=off
		enable-masquerade-to-route-source=off bpf-lb-source-range-all-types policy-secrets-* enable-policy-secrets-sync
		aksbyocni.enabled=off gke.enabled=off customCalls.enabled=off enable-custom-calls=off datapathPlugins.enabled=off
		datapathPlugins.stateDir enable-datapath-plugins=off datapath-plugins-state-dir externalWorkloads.enabled=off
		highScaleIPcache.enabled=off enable-high-scale-ipcache=off networkDriver.enabled=off enable-network-driver=off
		nodePort.enableDynamicSourceLookup=off enable-dynamic-source-lookup-nodeport=off nodePort.enableHealthCheckLoadBalancerIP=off
		enableMasqueradeRouteSource=off nativeRoutingCIDRFromClusterPool=off bpf-lb-only=off k8s.serviceProxyName=off
		k8s-service-proxy-name=off enable-ip-masq-agent=off enable-l2-pod-announcements=off l2-pod-announcements-* enable-ztunnel=off
		ztunnel-* encryption.ztunnel.* encryption.ipsec.* enable-ipsec-* ipsec-* encrypt-interface encryption.strictMode.*
		enable-encryption-strict-mode* encryption-strict-* bpf.lbSourceRangeAllTypes bgpControlPlane.legacyOriginAttribute.*
		bgpControlPlane.routerIDAllocation.* lrp-* secretsNamespace* cni.chainingTarget=off cni-chaining-target=off cni.configMapKey
		cni.externalRouting cni.enableRouteMTUForCNIChaining enable-route-mtu-for-cni-chaining cni-external-routing cni.iptablesRemoveAWSRules`, ""},
	// The options of the other modes of IPAM.
	{Tuning, `ipam.nodeSpec.* ipam.operator.externalAPI* ipam.installUplinkRoutesForDelegatedIPAM ipam.ciliumNodeUpdateRate
		ipam-min-allocate ipam-max-allocate ipam-pre-allocate ipam-static-ip-tags ipam-multi-pool-* auto-create-cilium-* limit-ipam-api-*
		install-uplink-routes-for-delegated-ipam alibabacloud-* aws-* azure-* eni-* ec2-api-endpoint update-ec2-adapter-limit-via-api
		instance-tags-filter subnet-ids-filter subnet-tags-filter`, ""},
	// The data plane.
	{Tuning, `bandwidthManager.bbr* enable-bbr* bpf.datapathMode datapath-mode bpf.masquerade enable-bpf-masquerade bpf.tproxy
		enable-bpf-tproxy bpf.hostLegacyRouting enable-host-legacy-routing bpf.preallocateMaps preallocate-bpf-maps bpf.policyMapMax
		bpf-policy-* bpf.map* bpf-map-* bpf.ct* bpf-ct-* bpf.natMax bpf-nat-* bpf.lbMapMax bpf-lb-map-max bpf.distributedLRU.*
		bpf-distributed-lru bpf.events.* bpf-events-* bpf.monitor* monitor-* bpf.lbAlgorithmAnnotation bpf-lb-algorithm-annotation
		bpfClockProbe enable-bpf-clock-probe enable-tcx maglev.* bpf-lb-maglev-* enableIPv4BIGTCP enableIPv6BIGTCP enableTunnelBIGTCP
		enable-ipv4-big-tcp enable-ipv6-big-tcp enable-tunnel-big-tcp loadBalancer.acceleration bpf-lb-acceleration
		loadBalancer.dsrDispatch bpf-lb-dsr-dispatch loadBalancer.serviceTopology enable-service-topology devices
		nodePort.directRoutingDevice direct-routing-device directRoutingSkipUnreachable direct-routing-skip-unreachable
		egressMasqueradeInterfaces egress-masquerade-interfaces endpointRoutes.* enable-endpoint-routes
		installNoConntrackIptablesRules install-no-conntrack-iptables-rules iptables-* enable-xt-socket-fallback pmtuDiscovery.*
		enable-pmtu-discovery packetization-layer-pmtud-mode tunnelProtocol tunnel-protocol tunnel-source-port-range
		enable-l2-neigh-discovery arping-refresh-period node-port-bind-protection enable-auto-protect-node-port-range
		service-no-backend-response enable-no-service-endpoints-routable=true
		enable-endpoint-lockdown-on-policy-overflow policy-default-local-cluster enable-runtime-device-detection
		enable-k8s-terminating-endpoint enable-experimental-lb dnsProxy.* dnsproxy-* tofqdns-* envoy.* envoy-* external-envoy-proxy
		proxy-* http-* nat-map-stats-* nat.mapStats* bpf.authMapMax bpf-auth-map-max bpf.neighMax bpf-neigh-global-max bpf.nodeMapMax
		bpf-node-map-max bpf.policyMapPressure* bpf.policyStatsMapMax bpf.enableTCX bpf.vlanBypass vlan-bpf-bypass
		bpf.disableExternalIPMitigation disable-external-ip-mitigation bpf-conntrack-accounting bpf-lb-proto-diff conntrackGC*
		conntrack-gc-* enableXTSocketFallback iptablesRandomFully iptablesLockTimeout disableIptablesFeederRules
		disable-iptables-feeder-rules enableIdentityMark enable-identity-mark fragmentTracking enable-ipv4-fragment-tracking
		enable-local-node-route l2NeighDiscovery.* nodePort.autoProtectPortRange nodePort.bindProtection serviceNoBackendResponse
		enableNoServiceEndpointsRoutable=true endpointLockdownOnMapOverflow endpointPolicyUpdateTimeoutDuration
		endpoint-policy-update-timeout enableRuntimeDeviceDetection forceDeviceDetection force-device-detection
		enableK8sTerminatingEndpoint loadBalancer.experimental lb-reflector-wait-time tunnelSourcePortRange underlayProtocol
		underlay-protocol standaloneDnsProxy.* enable-standalone-dns-proxy standalone-dns-proxy-* dns-policy-unload-on-shutdown
		disableEnvoyVersionCheck disable-envoy-version-check trace-sock ip-tracing-option-type nodeLabels node-labels
		dnsPolicyUnloadOnShutdown loadBalancer.protocolDifferentiation.* loadBalancer.reflectorWaitTime`, ""},
	// How Cilium's own programs run.
	{Tuning, `image.* imagePullSecrets resources.* initResources.* securityContext.* podSecurityContext.* podAnnotations.* podLabels.*
		annotations.* tolerations priorityClassName updateStrategy.* rollOutCiliumPods serviceAccounts.* operator.* operator-*
		certgen.* tls.* cgroup.* cgroup-root bpf.autoMount.* bpf.root bpf-root procfs sysctlfix.* containerRuntime.*
		upgradeCompatibility global.* debug debug.* debug-verbose dashboards.* prometheus.* enable-metrics metrics metrics-*
		controller-group-metrics hubble.* hubble-* enable-hubble-open-metrics k8sClientRateLimit.* k8s-client-* k8s.require*
		k8s-require-* annotateK8sNode annotate-k8s-node enableCnpStatusUpdates endpointStatus.*
		wellKnownIdentities.* enable-well-known-identities identityAllocationMode identity-* ciliumEndpointSlice.*
		enable-cilium-endpoint-slice cilium-endpoint-gc-interval nodes-gc-interval synchronize-k8s-nodes ipam-cilium-node-update-rate
		healthChecking endpointHealthChecking.* enable-health-checking enable-endpoint-health-checking health-check-*
		write-cni-conf-when-ready cni-log-file agent-not-ready-taint-key remove-cilium-node-taints set-cilium-*
		unmanaged-pod-watcher-interval enable-dynamic-config enable-drift-checker ignore-flags-drift-checker configDriftDetection.*
		etcd.* etcd-config kvstore kvstore-opt identityChangeGracePeriod identityManagementMode enableCiliumEndpointSlice ces-*
		disableEndpointCRD disable-endpoint-crd enable-k8s-endpoint-slice synchronizeK8sNodes crdWaitTimeout crd-wait-timeout
		skip-crd-creation apiRateLimit api-rate-limit k8sClientExponentialBackoff.* kubeConfigPath k8s-kubeconfig-path
		k8sServiceHostRef.* k8sServiceLookup* healthPort agent-health-port clusterHealthPort cluster-health-port
		healthCheckICMPFailureThreshold connectivityProbeFrequencyRatio connectivity-probe-frequency-ratio preferIpv6 prefer-ipv6
		pprof pprof.* pprof-* logSystemLoad log-system-load logOptions.* log-opt monitor.* cleanState cleanBpfState
		clean-cilium-* cni.uninstall cni-uninstall agentNotReadyTaintKey pod-restart-selector enableK8sEndpointSlice
		enableK8sEventHandover nonIdempotentAnnotations.*`, ""},
	// The pods of Cilium's chart. Further arguments and variables can set anything, so they are unknown.
	{Tuning, `agent=true name namespaceOverride commonLabels.* affinity.* nodeSelector.* scheduling.* dnsPolicy minReadySeconds
		terminationGracePeriodSeconds enableCriticalPriorityClass livenessProbe.* readinessProbe.* startupProbe.* rbac.create
		resourceQuotas.* keepDeprecated* sleepAfterInit waitForKubeProxy nodeinit.* preflight.* tmpVolume.* extraVolumes
		extraVolumeMounts extraHostPathMounts extraArgs=off extraEnv=off extraContainers=off extraInitContainers=off daemon.runPath
		daemon.configSources=off daemon.allowedConfigOverrides daemon.blockedConfigOverrides cni.install=true cni.resources.*
		cni.logFile cni.confFileMountPath cni.hostConfDirMountPath`, ""},
}

// StateKinds are those in which Cilium keeps its own state. They need not be read.
const StateKinds = "CiliumEndpoint CiliumEndpointSlice CiliumIdentity CiliumNode CiliumBGPNodeConfig PodInfo"

// kindRules covers the kinds of cilium.io that Weir does not read.
var kindRules = []rule{
	{Tuning, StateKinds, ""},
	{Works, "TracingPolicy TracingPolicyNamespaced", "it belongs to Tetragon, which needs no Cilium"},
	{Step, "CiliumBGPPeeringPolicy", "Weir does not read this former kind; rewrite it as in https://weirnet.github.io/weir/load-balancers/#other-bgp-fields"},
	{Step, "CiliumGatewayClassConfig", "only Cilium's gateway reads it; give these options to the new controller"},
	{Unsupported, "CiliumPodIPPool", noPodPools},
	{Unsupported, "CiliumLocalRedirectPolicy", "Weir redirects nothing to local pods; use a Service with internalTrafficPolicy Local"},
	{Unsupported, "CiliumEnvoyConfig CiliumClusterwideEnvoyConfig", "Weir runs no Envoy; move this function to a gateway"},
	{Unsupported, "CiliumNodeConfig CiliumBGPNodeConfigOverride",
		"Weir reads no settings for single nodes; see whether the nodes work without them"},
}

// annotationRules covers the annotations in Cilium's domains.
var annotationRules = []rule{
	{Step, `lbipam.cilium.io/sharing-permit-different-pods=true`,
		"Weir shares the address, but announces it only from nodes with a backend of each Service on it; keep these pods on common nodes"},
	{Works, `lbipam.cilium.io/ips lbipam.cilium.io/sharing-key lbipam.cilium.io/sharing-cross-namespace io.cilium/lb-ipam-ips
		io.cilium/lb-ipam-sharing-key io.cilium/lb-ipam-sharing-cross-namespace service.cilium.io/forwarding-mode=dsr|snat`, ""},
	{Tuning, `service.cilium.io/lb-algorithm policy.cilium.io/no-track-port io.cilium.no-track-port network.cilium.io/* io.cilium.network.*
		cilium.io/cilium-* cilium.io/hubble-* ingress.cilium.io/* service.cilium.io/global=off lbipam.cilium.io/sharing-permit-different-pods=off`, ""},
	{Unsupported, `ipam.cilium.io/*`, noPodPools},
	{Works, `service.cilium.io/global service.cilium.io/shared service.cilium.io/affinity service.cilium.io/global-sync-endpoint-slices=true
		io.cilium/global-service io.cilium/shared-service io.cilium/service-affinity`, ""},
	{Works, `service.cilium.io/src-ranges-policy=allow|Allow`, ""},
	{Step, `service.cilium.io/src-ranges-policy`,
		"Weir obeys the value deny only with kubeProxy=false, and closes the Service for any other; kube-proxy would admit just the listed clients, so never remove only the annotation"},
	{Unsupported, `service.cilium.io/*`,
		"Weir ignores this annotation; remove it first, and see what depends on it"},
}
