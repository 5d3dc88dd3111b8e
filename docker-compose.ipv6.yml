# Makes the cluster of docker-compose.yml dual-stack, or IPv6-only with NARU_IP_FAMILY=ipv6:
#
#   cp docker-compose.ipv6.yml docker-compose.override.yml
#   docker compose up
#
# An existing cluster needs `docker compose down` first, because Docker cannot add IPv6 to a network. A second cluster on the host
# needs another NARU_IPV6_SUBNET.

services:
  preflight: { environment: { IP_FAMILY: '${NARU_IP_FAMILY:-dual}' } }
  kube-proxy: { sysctls: [net.ipv6.conf.all.forwarding=1] }

networks:
  default:
    enable_ipv6: true
    ipam: { config: [{ subnet: '${NARU_IPV6_SUBNET:-fd00:172:31::/64}' }] }
