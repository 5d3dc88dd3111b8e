#!/bin/bash
# Runs before all other services of docker-compose.yml. It fails, with a remedy, if the cluster
# cannot start. It runs in the host's network only to see which ports are in use.

another='To create another cluster and keep this one: run docker compose down --remove-orphans, and set another COMPOSE_PROJECT_NAME in .env'

# The store holds addresses of Services and pods, which differ between the two kinds of node. Only process nodes have kubeconfigs here.
nodes=${NODES:-images}
# A restored backup has only the CAs.
if [ -e /naru/apiserver.crt ]; then
  if [ -e /naru/kubelet-1.kubeconfig ]; then existing=processes; else existing=images; fi
  if [ "$existing" != "$nodes" ]; then
    echo "The existing cluster has nodes that run $existing, but these compose files are for nodes that run $nodes."
    if [ "$existing" = processes ]; then
      echo 'To keep it: cp docker-compose.processes.yml docker-compose.override.yml, then docker compose up'
    else
      echo 'To keep it: COMPOSE_FILE=docker-compose.yml docker compose up'
    fi
    echo "$another"
    exit 1
  fi
fi

# docker-compose.ipv6.yml sets IP_FAMILY. Services keep their addresses, so a cluster can only gain a secondary family.
family=${IP_FAMILY:-ipv4}
existing=$family
if [ -e /naru/apiserver.crt ]; then existing=$(cat /naru/compose-ip-family 2> /dev/null || echo ipv4); fi
case "$nodes $existing $family" in
  *' ipv4 ipv4' | 'images ipv4 dual' | 'images dual dual' | 'images ipv6 ipv6') ;;
  processes*)
    echo 'Process nodes support only IPv4. Use docker-compose.ipv6.yml without docker-compose.processes.yml.'
    exit 1
    ;;
  *' ipv4' | *' ipv6' | *' dual')
    echo "The existing cluster has the IP family $existing, which cannot change to $family. The only possible change is from ipv4 to dual."
    echo "$another"
    exit 1
    ;;
  *)
    echo "NARU_IP_FAMILY must be dual or ipv6, not $family."
    exit 1
    ;;
esac

# Nodes learn the pod network when they join.
cni=${NARU_CNI:-bridge}
existing=$cni
if [ -e /naru/apiserver.crt ]; then existing=$(cat /naru/compose-cni 2> /dev/null || echo bridge); fi
case "$nodes $existing $cni" in
  *' bridge bridge' | 'images none none') ;;
  'images bridge none' | 'images none bridge')
    echo "The existing cluster was created with NARU_CNI=$existing, which cannot change to $cni."
    echo "$another"
    exit 1
    ;;
  *)
    echo "NARU_CNI must be bridge or, if the nodes run images, none. It is $cni."
    exit 1
    ;;
esac

record() { echo "$2" > "/naru/$1.new" && sync "/naru/$1.new" && mv "/naru/$1.new" "/naru/$1"; }
record compose-ip-family "$family" && record compose-cni "$cni" && record compose-nodes "$nodes" || exit 1
naru service preflight || exit 1

# The service `naru` holds this lock: then the ports are its own. Docker's error for a port in use does not name the variable.
if [ -e /naru/running ] && ! flock --nonblock /naru/running true; then exit 0; fi
for variable in NARU_API_PORT NARU_HTTP_PORT NARU_HTTPS_PORT NARU_DASHBOARD_PORT NARU_NODE_PORTS; do
  [ -n "${!variable}" ] || continue
  IFS=- read -r first last <<< "${!variable}"
  for ((port = first; port <= ${last:-$first}; port++)); do
    # Of all addresses or 127.0.0.1, as IPv4 or IPv6, in the state LISTEN.
    printf -v listener ' (00000000|0100007F|0{32}|0{16}FFFF00000100007F):%04X [0-9A-F]+:0000 0A ' "$port"
    grep -Eqs "$listener" /proc/net/tcp /proc/net/tcp6 || continue
    others=$((first + 1000))${last:+-$((last + 1000))}
    echo "Port $port is already in use. Choose another port: $variable=$others docker compose up"
    exit 1
  done
done
