#!/bin/bash
# Prepares a Docker container to run nodes: a node of docker-compose.yml, or the cluster of `naru up --runtime docker`.
set -e
# Docker mounts the cgroups and /sys read-only, but the node must create cgroups for its pods.
for mount in $(awk '$3 ~ /^cgroup/ { print $2 }' /proc/mounts); do
  mount -o remount,bind,rw "$mount"
done
mount -o remount,rw /sys
mount --make-rshared /
# A v2 cgroup that contains processes cannot enable controllers for its children, so move the processes to a leaf.
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
  mkdir -p /sys/fs/cgroup/own
  while read -r pid; do echo "$pid" > /sys/fs/cgroup/own/cgroup.procs || true; done < /sys/fs/cgroup/cgroup.procs
  sed -E 's/([^ ]+)/+\1/g' /sys/fs/cgroup/cgroup.controllers > /sys/fs/cgroup/cgroup.subtree_control
fi
# Certificates of private registries and of proxies that intercept TLS.
if [ -n "$(ls /usr/local/share/ca-certificates)" ]; then update-ca-certificates > /dev/null; fi
