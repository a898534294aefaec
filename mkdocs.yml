# `make site` builds the manual into build/site, and fails on a broken link.
site_name: Blumfeld
site_dir: build/site
use_directory_urls: false
theme:
  name: material
  # The site loads nothing from other hosts.
  font: false
  features: [content.code.copy, navigation.footer, navigation.tabs, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: material/weather-night, name: Switch to dark mode }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: material/weather-sunny, name: Switch to light mode }
extra_css: [docs/site.css]
markdown_extensions: [pymdownx.highlight, pymdownx.superfences, toc: { permalink: true }]
hooks: [docs/site_files.py]
not_in_nav: |
  /bench/README.md
  /proto/README.md
  /tests/README.md
  /tests/sim/README.md
  /docs/adr/*
validation: { omitted_files: warn, unrecognized_links: warn, anchors: warn }
nav:
  - Home: README.md
  - Starting:
      - docs/tutorial.md
      - docs/alternatives.md
      - examples/README.md
      - examples/shop/README.md
  - Testing:
      - docs/testing.md
      - docs/faults.md
  - Using:
      - docs/client.md
      - docs/queues.md
      - docs/databases.md
      - docs/apply.md
      - docs/schemas.md
      - docs/rest-proxy.md
      - docs/records.md
      - docs/console.md
  - Operating:
      - docs/configuration.md
      - docs/deployment.md
      - docs/kubernetes.md
      - docs/security.md
      - docs/monitoring.md
      - docs/operations.md
      - docs/backup.md
      - docs/tiered-storage.md
      - docs/migrating.md
      - docs/upgrading.md
  - Reliability:
      - docs/guarantees.md
      - docs/troubleshooting.md
      - docs/recovery.md
      - docs/performance.md
      - docs/limits.md
  - Reference:
      - docs/cli.md
      - docs/settings.md
      - docs/client-reference.md
      - docs/commits.md
      - docs/protocol.md
      - docs/glossary.md
  - Developing:
      - CONTRIBUTING.md
      - ARCHITECTURE.md
      - docs/internals.md
      - docs/verification.md
      - CHANGELOG.md
