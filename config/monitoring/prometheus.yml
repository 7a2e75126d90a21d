# Prometheus in the `monitoring` profile of docker-compose.yml. It shows alerts at /alerts; add an Alertmanager to be notified.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [../alerts.yml]

scrape_configs:
  - job_name: ottla
    static_configs:
      - targets: ["ottla-1:9644", "ottla-2:9644", "ottla-3:9644"]
