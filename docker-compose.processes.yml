# Turns the nodes of docker-compose.yml into unprivileged ones whose pods are processes, as with `naru up`:
#
#   cp docker-compose.processes.yml docker-compose.override.yml
#   docker compose up
#
# These pods have loopback addresses, so everything but the store shares the network namespace of the service `naru`.

x-shared: &shared
  image: naru
  network_mode: service:naru
  depends_on:
    naru: { condition: service_started, restart: true } # A restart creates a new namespace.

x-node: &node
  <<: *shared
  pull_policy: never
  entrypoint: [/opt/naru/scripts/service.sh]
  init: true
  restart: unless-stopped
  attach: false
  volumes: ['pki:/naru:ro']
  depends_on: &after-api
    naru: { condition: service_started, restart: true }
    apiserver: &started { condition: service_started }
  healthcheck: { test: [CMD, /opt/naru/scripts/healthy.sh], interval: 30s, timeout: 10s, start_period: 2m }

# Kubelets stop first, while their pods still have the API, the controllers, DNS and Services. Pods get this time minus 30 s.
x-kubelet: &kubelet
  <<: *node
  stop_grace_period: ${NARU_STOP_TIMEOUT:-150}s
  environment: { NARU_STOP_TIMEOUT: '${NARU_STOP_TIMEOUT:-150}' }
  depends_on:
    <<: *after-api
    controller-manager: *started
    cluster-dns: *started
    kube-proxy-1: *started
    kube-proxy-2: *started

services:
  preflight: { environment: { NODES: processes } }
  naru: { build: { context: ., args: { INGRESS_PROXY: '${NARU_INGRESS_PROXY:-}' } } }

  apiserver: { <<: *shared, cap_add: !reset [] }
  ingress: { <<: *shared, cap_add: !reset [] }
  controller-manager: *shared
  scheduler: *shared
  cluster-dns: *shared
  metrics-server: *shared

  kubelet-1: { <<: *kubelet, command: [kubelet-1], volumes: ['pki:/naru:ro', 'node-1:/data'] }
  kubelet-2: { <<: *kubelet, command: [kubelet-2], volumes: ['pki:/naru:ro', 'node-2:/data'] }
  kube-proxy-1: { <<: *node, command: [kube-proxy-1] }
  kube-proxy-2: { <<: *node, command: [kube-proxy-2] }

  # Not started: the container nodes and the services that only they need.
  token: &unused { profiles: [images] }
  kube-proxy: *unused
  node-1: *unused
  node-2: *unused
