# An example for prometheus.yml: the scrape job and the rules. With API keys, give Prometheus one with the scope metrics.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yaml, connect-alerts.yaml]
scrape_configs:
  - job_name: flotilla
    # authorization: {credentials_file: /etc/prometheus/flotilla.key}
    static_configs:
      - targets: ["n1.example.net:8080", "n2.example.net:8080", "n3.example.net:8080"]
  # flotilla-connect, with an admin_addr that Prometheus can reach. A job with flotilla in its name counts as nodes.
  - job_name: connectors
    static_configs:
      - targets: ["c1.example.net:8090"]
