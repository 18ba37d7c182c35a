apiVersion: helm.toolkit.fluxcd.io/v2 # want WL005
kind: HelmRelease
metadata: {name: shop, namespace: shop}
spec:
  chartRef: {kind: OCIRepository, name: shop}
