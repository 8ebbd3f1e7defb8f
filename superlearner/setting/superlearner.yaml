# Defaults of superlearner; every key is described in superlearner-schema.yaml.
# Change one in ~/.config/dask/superlearner.yaml, in the environment as
# DASK_SUPERLEARNER__TELEMETRY__INTERVAL=5, or with dask.config.set({"superlearner.telemetry.interval": 5}).
superlearner:
  nodes: 3
  start-method: auto
  start-timeout: 300
  connect-timeout: 10
  relay: auto
  call-timeout: 5.0
  move-timeout: 30
  lease: 3.0
  partition: quorum
  message-limit: 2147483648
  request-ids:
    limit: 1000
    age: 600
    reply-bytes: 134217728
    digest-age: 86400
    digest-limit: 1000000
  labels: {}
  spares: 16
  state-dir: null
  store-lease: 20
  dashboard: false
  notebook-output: true
  script-output: true
  telemetry:
    interval: 2.0
    samples: 100
  events:
    limit: 10000
  health:
    processes: 100000
    memory: null
    machine-short: 0.8
    machine-full: 0.95
    nearly: 0.9
    busy: 0.7
  alerts:
    interval: 30
    resource-wait: 10
    flapping-most: 3
    flapping-window: 300
    keep: 100
    webhook: null
