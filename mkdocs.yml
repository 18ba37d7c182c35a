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
  features: [navigation.tabs, search.highlight]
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
      - chained-reference.md
      - Install as the CNI plugin: kubernetes.md
      - migrate.md
      - migrate-reference.md
  - Write policies:
      - policy.md
      - HTTP rules: http.md
      - FQDN rules: fqdn.md
      - SNI rules: tls.md
      - l7.md
      - dns.md
      - host-policy.md
  - Test and generate:
      - testing.md
      - testing-reference.md
      - ci.md
      - GitOps repositories: repositories.md
      - Changes of charts: charts-alone.md
      - render.md
      - calico.md
      - suggest.md
      - suggest-reference.md
      - rare-calls.md
      - denials.md
      - denials-reference.md
  - Networking:
      - routing.md
      - cluster.md
      - services.md
      - kube-proxy replacement and DSR: node-ports.md
      - outside-traffic.md
      - Load balancers with L2 and BGP: load-balancers.md
      - bare-metal.md
      - Load balancer failures and maintenance: load-balancer-failures.md
      - encryption.md
      - router-pods.md
      - Egress gateway: egress.md
      - Failover of egress gateways: egress-failover.md
      - egress-reference.md
      - Cluster mesh: mesh.md
      - mesh-policies.md
      - mesh-services.md
      - mesh-reference.md
  - Observe:
      - kubectl.md
      - ui.md
      - drops.md
      - why.md
      - flows.md
      - history.md
      - hubble.md
      - metrics.md
  - Operate:
      - enforcement.md
      - upgrade.md
      - Package, logs and bug reports: operations.md
      - one-machine.md
      - The agent and its limits: node.md
      - operator.md
      - kubernetes-source.md
      - what-happens-when.md
  - Trust:
      - security.md
      - platforms.md
      - plain-linux.md
      - performance.md
      - compatibility.md
  - Look up:
      - troubleshooting.md
      - CLI: cli.md
      - helm-values.md
      - settings.md
      - lint.md
