# The emergency switch: it lets all pods talk to everything, and everything to them. Nothing restarts.
#
#   on:   kubectl apply -f install/allow-all.yaml
#   off:  kubectl delete -f install/allow-all.yaml
#
# These still apply, and "weir status --live" names the first two:
#   - Deny rules: ingressDeny, egressDeny, and those of the Admin tier.
#   - Another plugin that enforces NetworkPolicies itself, beside a chained Weir.
#   - Host policies.
#   - The checks of a pod's addresses. In chained mode, only those of a node or of another pod stay forbidden.
#   - The proxy on ports with HTTP, DNS or TLS rules. It passes every request, but no other protocol.
#
# Keep the name. Weir knows the switch by it, and records the calls that only the switch allows as denied.
# So "weir flows denied --live" lists what will fail when you delete it.
apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata:
  name: weir-allow-all
spec:
  endpointSelector: {}
  enableDefaultDeny: {ingress: false, egress: false}
  ingress:
    - fromEntities: [all]
  egress:
    - toEntities: [all]
