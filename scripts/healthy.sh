#!/bin/bash
# The health check of a compose service: the plain HTTP request that `naru service` has declared. Bash starts much faster than Node.
read -r host port path expected < /run/health-check || exit 1
[ "$host" != disabled ] || exit 0
exec 3<> "/dev/tcp/$host/$port" || exit 1
printf 'GET %s HTTP/1.0\r\n\r\n' "$path" >&3
read -r _ status _ <&3
[ "$status" = "$expected" ]
