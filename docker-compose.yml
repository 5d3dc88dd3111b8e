# A cluster whose nodes run images: one container for each control-plane process and each node. See docs/guides/compose.md.
#
# A service only names its role. Its flags come from packages/naru/src/machine, as with `naru up`; the environment
# variable FLAGS adds more. Node containers are privileged; with docker-compose.processes.yml they are not.

# Each variable is the flag of `naru up` with that name. `npm run docs` generates these two lists.
x-options: &options
  NARU_HOST_IMAGES: ${NARU_HOST_IMAGES:-}
  NARU_TLS_SAN: ${NARU_TLS_SAN:-}
  NARU_DISABLE: ${NARU_DISABLE:-}
  NARU_CNI: ${NARU_CNI:-bridge}
  NARU_NODE_CAPACITY: ${NARU_NODE_CAPACITY:-}
  NARU_LEGACY_TOKENS: ${NARU_LEGACY_TOKENS:-}
  NARU_CERTIFICATE_VALIDITY_PERIOD: ${NARU_CERTIFICATE_VALIDITY_PERIOD:-}

x-ingress-options: &ingress-options
  NARU_INGRESS_PROXY: ${NARU_INGRESS_PROXY:-built-in}
  NARU_TRUSTED_PROXIES: ${NARU_TRUSTED_PROXIES:-}

x-base: &base
  environment: *options
  image: naru
  pull_policy: never # Built by the service `naru`.
  entrypoint: [/opt/naru/scripts/service.sh]
  init: true
  restart: unless-stopped
  attach: false # The terminal shows only the cluster's state; `docker compose logs SERVICE` shows the rest.
  logging: { driver: json-file, options: { max-size: 16m, max-file: '2' } }
  volumes: ['pki:/naru:ro']
  depends_on: [apiserver]

x-service: &service
  <<: *base
  healthcheck: &health
    test: [CMD, /opt/naru/scripts/healthy.sh]
    interval: 30s
    timeout: 10s
    start_period: 2m

x-kv: &kv
  <<: *service
  cpu_shares: 4096 # On a busy host, the store and the API come first.
  depends_on: &after-preflight
    preflight: { condition: service_completed_successfully }

# A service that runs kube-proxy, to reach pods and Services.
x-routed: &routed
  <<: *service
  image: naru-node
  cap_add: [NET_ADMIN]

# Nodes stop first, while their pods still have the API, the controllers and DNS. Pods get this time minus 30 s.
x-stop-timeout: &stop-timeout
  stop_grace_period: ${NARU_STOP_TIMEOUT:-150}s
  environment: { <<: *options, NARU_STOP_TIMEOUT: '${NARU_STOP_TIMEOUT:-150}' }

x-node: &node
  <<: [*stop-timeout, *service]
  image: naru-node
  entrypoint: [/opt/naru/scripts/node.sh]
  depends_on:
    token: { condition: service_completed_successfully }
    apiserver: &started { condition: service_started }
    controller-manager: *started
    cluster-dns: *started
  tmpfs: [/run, /tmp]
  cgroup: private
  # Listed, because engines disagree about ALL on hosts that lack SYS_RESOURCE, and refuse capabilities that the kernel lacks.
  # prettier-ignore
  cap_add: [
    AUDIT_CONTROL, AUDIT_READ, BLOCK_SUSPEND, DAC_READ_SEARCH, IPC_LOCK, IPC_OWNER, LEASE, LINUX_IMMUTABLE, MAC_ADMIN, MAC_OVERRIDE,
    NET_ADMIN, NET_BROADCAST, SYSLOG, SYS_ADMIN, SYS_BOOT, SYS_MODULE, SYS_NICE, SYS_PACCT, SYS_PTRACE, SYS_RAWIO, SYS_TIME,
    SYS_TTY_CONFIG, WAKE_ALARM ]
  security_opt: ['seccomp=unconfined', 'apparmor=unconfined', 'systempaths=unconfined']
  device_cgroup_rules: ['a *:* rwm']

# Ports on localhost. A changed API port also moves the others, to 16448, 16449 and 16470, so that two clusters can run side by side.
x-ports: &ports
  <<: [*options, *ingress-options]
  NARU_API_PORT: ${NARU_API_PORT:-6443}
  NARU_HTTP_PORT: ${NARU_HTTP_PORT:-${NARU_API_PORT:+1}6448}
  NARU_HTTPS_PORT: ${NARU_HTTPS_PORT:-${NARU_API_PORT:+1}6449}
  NARU_DASHBOARD_PORT: ${NARU_DASHBOARD_PORT:-${NARU_API_PORT:+1}6470}
  NARU_NODE_PORTS: ${NARU_NODE_PORTS:-30080-30089}

services:
  # Checks the ports and the volumes. If it fails, nothing else starts.
  preflight:
    <<: *base
    restart: 'no'
    entrypoint: [/opt/naru/scripts/preflight.sh]
    attach: true
    network_mode: host
    environment: *ports
    volumes: ['pki:/naru']
    depends_on: []

  # Issues and renews the certificates.
  pki:
    <<: *base
    command: [pki]
    environment: *ports
    volumes: ['pki:/naru', 'store:/store']
    depends_on: *after-preflight

  # Forwards the published ports, reports the cluster's state, serves the dashboard, and provides the CLI: `docker compose exec naru naru status`.
  naru:
    <<: *service
    command: [naru]
    build: .
    pull_policy: build
    attach: true
    cpu_shares: 4096
    environment: *ports
    ports:
      - 127.0.0.1:${NARU_API_PORT:-6443}:6443
      - 127.0.0.1:${NARU_HTTP_PORT:-${NARU_API_PORT:+1}6448}:6448
      - 127.0.0.1:${NARU_HTTPS_PORT:-${NARU_API_PORT:+1}6449}:6449
      - 127.0.0.1:${NARU_DASHBOARD_PORT:-${NARU_API_PORT:+1}6470}:6470
      - 127.0.0.1:${NARU_NODE_PORTS:-30080-30089}:30080-30089
    volumes: ['pki:/naru', 'store:/store', 'sockets:/sockets']
    dns_opt: ['timeout:1', 'attempts:1'] # Docker passes the names of stopped services to the upstream resolver.
    depends_on: [kv-1, kv-2, kv-3] # Stops before the store, so that it reports no failure during `down`.
    # It waits for the store, the API and the nodes, which start in turn and have two minutes each.
    healthcheck: { <<: *health, interval: 10s, start_period: 6m }

  kv-1: { <<: *kv, command: [kv-1], volumes: ['pki:/naru:ro', 'store:/store', 'kv-1:/data'] }
  kv-2: { <<: *kv, command: [kv-2], volumes: ['pki:/naru:ro', 'store:/store', 'kv-2:/data'] }
  kv-3: { <<: *kv, command: [kv-3], volumes: ['pki:/naru:ro', 'store:/store', 'kv-3:/data'] }

  apiserver:
    <<: *routed
    command: [apiserver]
    deploy: { replicas: 2 }
    cpu_shares: 4096
    depends_on: [naru, pki]

  controller-manager: { <<: *service, command: [controller-manager] }
  scheduler: { <<: *service, command: [scheduler] }
  cluster-dns: { <<: *service, command: [cluster-dns] }
  metrics-server: { <<: *service, command: [metrics-server] }
  ingress: { <<: *routed, command: [ingress], environment: *ports }
  kube-proxy: { <<: *routed, command: [kube-proxy], sysctls: [net.ipv4.ip_forward=1] }

  # Creates the token with which the nodes join.
  token: { <<: *base, command: [token], restart: 'no', volumes: ['pki:/naru:ro', 'token:/token'] }

  node-1:
    <<: *node
    command: [--node-name=node-1]
    hostname: node-1
    build: { context: ., target: node }
    pull_policy: build
    volumes: ['node-1:/naru', 'token:/token:ro', 'sockets:/sockets', '/lib/modules:/lib/modules:ro']

  node-2:
    <<: *node
    command: [--node-name=node-2]
    hostname: node-2
    volumes: ['node-2:/naru', 'token:/token:ro', 'sockets:/sockets', '/lib/modules:/lib/modules:ro']

  # docker compose run --rm -T restore < FILE
  restore: &tool
    <<: *base
    restart: 'no'
    entrypoint: [/opt/naru/scripts/service.sh, restore]
    profiles: [tools]
    volumes: ['pki:/naru', 'store:/store', 'kv-1:/members/kv-1', 'kv-2:/members/kv-2', 'kv-3:/members/kv-3']
    depends_on: []

  # (umask 077; docker compose run --rm -T backup > FILE)
  backup: { <<: *tool, entrypoint: [/opt/naru/scripts/service.sh, backup] }

volumes:
  pki:
  token:
  sockets:
  store: # Whether the store has been bootstrapped, and which members are being replaced.
  kv-1:
  kv-2:
  kv-3:
  node-1:
  node-2:
