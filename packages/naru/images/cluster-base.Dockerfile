# The base image of `naru up --runtime docker`. The launcher adds naru's own files on top of it.
FROM node:24-trixie-slim
# Debian 13 has containerd 1.7. Only containerd 2 comes from the next release, whose other packages have a low priority.
RUN apt-get update \
  && apt-get indextargets --format 'deb $(REPO_URI) forky main' 'Codename: trixie' | head -1 > /etc/apt/sources.list.d/forky.list \
  && printf 'Package: *\nPin: release n=forky\nPin-Priority: 100\n' > /etc/apt/preferences.d/forky \
  && apt-get update \
  && apt-get install -y --no-install-recommends \
    ca-certificates conntrack containerd/forky containernetworking-plugins curl haproxy iproute2 iptables kmod mount nftables nginx procps runc \
  && rm -rf /var/lib/apt/lists/*
# The package's dependencies are native, and the host's copies may be for another platform.
COPY package.json /opt/naru/
RUN cd /opt/naru && npm install --no-package-lock --ignore-scripts --no-audit --no-fund && npm cache clean --force \
  && ln -s /opt/naru/bin/naru.mjs /usr/local/bin/naru
