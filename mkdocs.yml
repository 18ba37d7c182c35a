# The manual as a site. Build it with "make docs", which prepares docs_dir.
site_name: Weir
site_url: https://weirnet.github.io/weir/
extra:
  # With repo_url, the theme would call GitHub's API from the reader's browser.
  repository: https://github.com/weirnet/weir
docs_dir: build/docs
site_dir: build/site
theme:
  name: material
  font: false
  features: [navigation.sections, search.highlight]
markdown_extensions:
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors that the pages have in the repository
nav:
  - Start:
      - What Weir is: index.md
      - Quick start: quickstart.md
      - Concepts: concepts.md
      - Publish the image: image.md
      - CNI chaining: chained.md
      - Install as the CNI plugin: kubernetes.md
  - Policies:
      - testing.md
      - ci.md
      - suggest.md
      - denials.md
      - HTTP rules: http.md
      - FQDN rules: fqdn.md
      - SNI rules: tls.md
      - host-policy.md
  - Networking:
      - routing.md
      - Load balancers with L2 and BGP: load-balancers.md
      - bare-metal.md
      - encryption.md
      - Egress gateway: egress.md
      - Cluster mesh: mesh.md
      - router-pods.md
      - migrate.md
  - Operations:
      - kubectl.md
      - ui.md
      - drops.md
      - upgrade.md
      - Package, logs and bug reports: operations.md
      - one-machine.md
  - Reference:
      - troubleshooting.md
      - CLI: cli.md
      - helm-values.md
      - settings.md
      - metrics.md
      - security.md
      - what-happens-when.md
      - platforms.md
      - performance.md
      - compatibility.md
  - Policy reference:
      - policy.md
      - calico.md
      - lint.md
      - testing-reference.md
      - suggest-reference.md
      - denials-reference.md
      - rare-calls.md
      - GitOps repositories: repositories.md
      - Changes of charts: charts-alone.md
      - render.md
      - why.md
      - l7.md
      - dns.md
      - mesh-policies.md
  - Network reference:
      - chained-reference.md
      - cluster.md
      - services.md
      - kube-proxy replacement and DSR: node-ports.md
      - outside-traffic.md
      - migrate-reference.md
      - Load balancer failures and maintenance: load-balancer-failures.md
      - egress-reference.md
      - Failover of egress gateways: egress-failover.md
      - mesh-reference.md
      - mesh-services.md
      - plain-linux.md
  - Component reference:
      - node.md
      - kubernetes-source.md
      - operator.md
      - flows.md
      - history.md
      - hubble.md
