# The image `naru` holds every component. The target `node` adds containerd, runc, the CNI plugins, nginx and HAProxy.

# Only the manifests, so that a source change does not invalidate the `npm ci` layer.
FROM node:24-trixie-slim AS manifests
WORKDIR /opt/naru
COPY package.json package-lock.json ./
COPY packages packages
RUN find packages -type f ! -name package.json -delete && find packages -type d -empty -delete

FROM node:24-trixie-slim AS build
WORKDIR /opt/naru
COPY --from=manifests /opt/naru ./
RUN npm ci --omit=dev --ignore-scripts --no-audit --no-fund && npm cache clean --force
COPY . .
# After bundling, only the native dependency is still needed.
RUN node scripts/generate.ts && node scripts/bundle.ts \
  && find node_modules -mindepth 1 -maxdepth 1 ! -name @node-rs -exec rm -r {} +

FROM node:24-trixie-slim AS runtime
ENV XDG_CACHE_HOME=/var/cache NODE_COMPILE_CACHE=/var/cache/naru/compile
ENV NODE_OPTIONS=--max-semi-space-size=8 MALLOC_MMAP_THRESHOLD_=131072
RUN ln -s /opt/naru/scripts/naru.sh /usr/local/bin/naru

FROM runtime AS naru
# With process nodes, the ingress runs in this image.
ARG INGRESS_PROXY
RUN case "$INGRESS_PROXY" in nginx | haproxy) \
  apt-get update && apt-get install -y --no-install-recommends "$INGRESS_PROXY" && rm -rf /var/lib/apt/lists/* ;; esac
WORKDIR /opt/naru
COPY --from=build /opt/naru ./
# One start fills the compile cache, so that a container's first start is fast. A failure here only leaves the cache empty.
RUN node dist/naru.mjs up --detach --data-dir=/tmp/cluster --port-base=64000; node dist/naru.mjs reset --data-dir=/tmp/cluster
# The default data directory of `naru` commands is the cluster's volume.
RUN ln -s /naru .naru
ENTRYPOINT ["node"]

# Debian packages are installed before the sources are copied, so that a source change does not invalidate their layer.
FROM runtime AS node
# Debian 13 has containerd 1.7, so containerd 2 comes from the next release. That one is still changing, and must not fail the build.
RUN apt-get update \
  && apt-get install -y --no-install-recommends \
    ca-certificates conntrack containerd containernetworking-plugins curl haproxy iproute2 iptables kmod mount nftables nginx procps runc \
  && apt-get indextargets --format 'deb $(REPO_URI) forky main' 'Codename: trixie' | head -1 > /etc/apt/sources.list.d/forky.list \
  && { apt-get update && apt-get install -y --no-install-recommends --no-remove containerd/forky || echo 'warning: keeping containerd 1.7'; } \
  && rm /etc/apt/sources.list.d/forky.list \
  && rm -rf /var/lib/apt/lists/*
COPY --from=naru /var/cache/naru /var/cache/naru
COPY --from=naru /opt/naru /opt/naru
WORKDIR /naru
ENTRYPOINT ["/opt/naru/scripts/node.sh"]

FROM naru
