#!/bin/bash
# service.sh NAME [FLAG…]: the entrypoint of the services of docker-compose.yml. `naru service` derives their flags.
[ "$1" = naru ] || exec naru service "$@"

# While this lock is held, preflight.sh knows that the published ports are the cluster's own.
exec 9> /naru/running
flock 9
# Process nodes share this container's network namespace, so the container outlives a crash of its program.
trap 'kill $! 2> /dev/null; wait; exit 0' TERM INT
while :; do
  naru service "$@" &
  wait $!
  sleep 1 &
  wait $!
done
