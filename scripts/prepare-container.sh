#!/bin/bash
# Prepares a Docker container to run nodes: a node of docker-compose.yml, or the cluster of `naru up --runtime docker`.
set -e
# Docker mounts the cgroups and /sys read-only, but the node must create cgroups for its pods.
for mount in $(awk '$3 ~ /^cgroup/ { print $2 }' /proc/mounts); do
  mount -o remount,bind,rw "$mount"
done
mount -o remount,rw /sys

# Docker deletes a container's file system with the container, and a hostPath can be anywhere in it. So the root directory moves into
# the volume. These directories stay in the container: the programs, which an upgrade replaces, and the state that a reboot voids.
ephemeral=(/etc /opt/naru /tmp /usr /var/cache/naru /var/lib/apt /var/lib/cni /var/lib/dpkg)
root=/.root
mkdir -p /naru/host-root $root "${ephemeral[@]}"
mount --make-private /
mapfile -t mounts < <(findmnt --raw --noheadings --output TARGET,PARENT | sed -n "s/ $(findmnt --noheadings --output ID / | xargs)$//p")
mount --bind --make-private /naru/host-root $root
# It gets the image's directories and links, but none of its files.
find / -xdev -mindepth 1 \( -type d -o -type l \) -printf '%P\0' \( $(printf -- '-path %s -o ' "${ephemeral[@]}") -false \) -prune |
  tar --directory / --null --no-recursion --files-from - --create | tar --directory $root --skip-old-files --extract
for path in "${ephemeral[@]}"; do mount --bind "$path" "$root$path"; done
for escaped in "${mounts[@]}"; do
  printf -v path %b "$escaped"
  [ -e "$root$path" ] || touch "$root$path"
  mount --rbind "$path" "$root$path"
done
pivot_root $root $root$root
mount --make-rprivate $root
umount --lazy $root
mount --make-rshared /

# A v2 cgroup that contains processes cannot enable controllers for its children, so move the processes to a leaf.
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
  mkdir -p /sys/fs/cgroup/own
  while read -r pid; do echo "$pid" > /sys/fs/cgroup/own/cgroup.procs || true; done < /sys/fs/cgroup/cgroup.procs
  sed -E 's/([^ ]+)/+\1/g' /sys/fs/cgroup/cgroup.controllers > /sys/fs/cgroup/cgroup.subtree_control
fi
# Certificates of private registries and of proxies that intercept TLS.
if [ -n "$(ls /usr/local/share/ca-certificates)" ]; then update-ca-certificates > /dev/null; fi
