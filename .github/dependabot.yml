version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /install/oci]
    schedule: {interval: weekly}
    groups:
      kubernetes: {patterns: ["k8s.io/*", "sigs.k8s.io/*", "helm.sh/*"]}
  - package-ecosystem: npm
    directory: /cli/ui
    schedule: {interval: monthly}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
