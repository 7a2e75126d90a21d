# Makes Grafana load config/grafana.json in the `monitoring` profile of docker-compose.yml.
apiVersion: 1
providers:
  - name: ottla
    type: file
    options: {path: /etc/grafana/dashboards}
