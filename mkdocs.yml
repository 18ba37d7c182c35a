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
      - CNI chaining: chained.md
      - Install as the CNI plugin: kubernetes.md
      - Migrate: migrate.md
  - Policies:
      - policy.md
      - l7.md
      - host-policy.md
      - testing.md
      - ci.md
      - suggest.md
      - enforcement.md
  - Networking:
      - Routing and identity stores: cluster.md
      - services.md
      - Load balancers with L2 and BGP: load-balancers.md
      - encryption.md
      - Egress gateway: egress.md
      - Cluster mesh: mesh.md
  - Operate:
      - Web UI, flows and history: flows.md
      - metrics.md
      - node.md
      - operator.md
      - upgrade.md
      - security.md
      - performance.md
  - Look up:
      - troubleshooting.md
      - CLI: cli.md
      - helm-values.md
      - settings.md
      - lint.md
