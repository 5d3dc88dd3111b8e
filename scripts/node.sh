#!/bin/bash
# node.sh FLAG…: prepares a container to be a node of docker-compose.yml, and joins it with these flags of `naru join`.
set -e
/opt/naru/scripts/prepare-container.sh
cd /naru
exec naru service node "$@"
