# How weir policy reads this folder. The keys are its flags, and paths start here.
api-versions:
- cilium.io/v2
cluster-label:
  env: production
destination: production
exclude:
- drafts
fail-on-diff: opens
ignore:
- WL210
ingress-pods: gateway/app=envoy
kube-version: "1.30"
namespace: shop
new-only: true
partial-charts: true
root:
- cluster
set:
- replicas=2
skip-kind:
- Widget
skip-remote: true
unknown-var:
- TOKEN
values:
- values.yaml
var:
  DOMAIN: example.com
