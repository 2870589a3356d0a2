# A configuration to try the alerts with one worker, started with `eddy worker --http 8787`.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: eddy
    static_configs:
      - targets: ["127.0.0.1:8787"]
    # If the worker has EDDY_TOKEN, also give it EDDY_HTTP_READ_TOKEN, and write that into a file beside this one:
    # authorization:
    #   credentials_file: eddy-read-token
# Prometheus only shows alerts. An Alertmanager sends them to people:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]
