# Grafana's data source in the `monitoring` profile of docker-compose.yml.
apiVersion: 1
datasources:
  - name: Prometheus
    uid: prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
    # The scrape_interval of prometheus.yml, from which Grafana derives the windows of rates.
    jsonData: {timeInterval: 15s}
