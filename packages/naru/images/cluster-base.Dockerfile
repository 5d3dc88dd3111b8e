# The base image of `naru up --runtime docker`. The launcher adds naru's own files on top of it.
FROM node:24-trixie-slim
# Debian 13 has containerd 1.7, so containerd 2 comes from the next release. That one is still changing, and must not fail the build.
RUN apt-get update \
  && apt-get install -y --no-install-recommends \
    ca-certificates conntrack containerd containernetworking-plugins curl haproxy iproute2 iptables kmod mount nftables nginx procps runc \
  && apt-get indextargets --format 'deb $(REPO_URI) forky main' 'Codename: trixie' | head -1 > /etc/apt/sources.list.d/forky.list \
  && { apt-get update && apt-get install -y --no-install-recommends --no-remove containerd/forky || echo 'warning: keeping containerd 1.7'; } \
  && rm /etc/apt/sources.list.d/forky.list \
  && rm -rf /var/lib/apt/lists/*
# The package's dependencies are native, and the host's copies may be for another platform.
COPY package.json /opt/naru/
RUN cd /opt/naru && npm install --no-package-lock --ignore-scripts --no-audit --no-fund && npm cache clean --force \
  && ln -s /opt/naru/bin/naru.mjs /usr/local/bin/naru
