# Scrapes the nodes of docker-compose.yml from their network. alerts.yml and dashboard.json expect these two job names.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: blumfeld
    static_configs:
      - targets: &nodes ["node-1:9404", "node-2:9404", "node-3:9404"]

  # Each broker reports the same values here. Scraping several keeps them available when one is down.
  - job_name: blumfeld-cluster
    metrics_path: /metrics/cluster
    static_configs:
      - targets: *nodes
