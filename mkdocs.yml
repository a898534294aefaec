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
  /docs/README.md
  /bench/README.md
  /proto/README.md
  /tests/README.md
  /docs/adr/*
validation: { omitted_files: warn, unrecognized_links: warn, anchors: warn }
nav:
  - Home: README.md
  - Installation: docs/installation.md
  - Testing:
      - docs/testing.md
      - docs/ci.md
      - docs/request-faults.md
      - docs/lost-records.md
  - Learning:
      - docs/tutorial.md
      - docs/concepts.md
      - docs/clients.md
      - docs/alternatives.md
      - examples/README.md
  - Using:
      - docs/client.md
      - docs/queues.md
      - docs/apply.md
      - docs/schemas.md
      - docs/schema-records.md
      - docs/rest-proxy.md
      - docs/records.md
      - docs/console.md
  - Operating:
      - docs/configuration.md
      - docs/deployment.md
      - docs/kubernetes.md
      - docs/servers.md
      - docs/guarantees.md
      - docs/security.md
      - docs/monitoring.md
      - docs/operations.md
      - docs/backup.md
      - docs/tiered-storage.md
      - docs/disaster-recovery.md
      - docs/migrating.md
      - docs/upgrading.md
      - docs/performance.md
      - docs/limits.md
  - Troubleshooting:
      - docs/troubleshooting.md
      - docs/known-faults.md
      - docs/no-leader.md
      - docs/disk-problems.md
      - docs/corrupt-logs.md
      - docs/lost-disks.md
      - docs/deleted-records.md
  - Reference:
      - docs/cli.md
      - docs/settings.md
      - docs/client-reference.md
      - docs/protobuf-indexes.md
      - docs/protocol.md
      - docs/glossary.md
  - Developing:
      - CONTRIBUTING.md
      - ARCHITECTURE.md
      - docs/internals.md
      - docs/invariants.md
      - docs/verification.md
      - CHANGELOG.md
