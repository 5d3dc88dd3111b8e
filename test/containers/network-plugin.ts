/**
 * A network plugin that is installed as flannel is. Its DaemonSet copies a program to /opt/cni/bin and a configuration to
 * /etc/cni/net.d, writes the node's subnet to /run/flannel, and routes the other subnets. The program reads the subnet, and delegates to
 * the standard bridge plugin.
 */
import type { KubeList, Node } from '@naru/api';
import { container } from './container-cluster.ts';

const program = String.raw`#!/bin/sh
cat > /dev/null
. /run/flannel/subnet.env
echo '{"cniVersion":"0.3.1","name":"test-net","type":"bridge","bridge":"test0","isDefaultGateway":true,"hairpinMode":true,"ipMasq":true,
  "ipam":{"type":"host-local","subnet":"'$SUBNET'"}}' | "$CNI_PATH/bridge"
`;

const agent = `set -e
trap exit TERM
ip route | grep -q ^default
while read -r name address subnet; do
  if [ $name = $(hostname) ]; then echo SUBNET=$subnet > /run/flannel/subnet.env; else ip route replace $subnet via $address; fi
done < /config/nodes
cp /config/program /opt/cni/bin/test-net
cp /config/conflist /etc/cni/net.d/10-test-net.conflist
sleep 100000 & wait`;

/** A hostNetwork DaemonSet whose container mounts each of `hostPaths` at the same path, and the ConfigMap of its name at /config. */
export function nodeAgent(name: string, script: string, hostPaths: readonly string[]): object {
  const volumeMounts = [...hostPaths, '/config'].map((mountPath, i) => ({ name: `v${i}`, mountPath }));
  const sources = [
    ...hostPaths.map((path) => ({ hostPath: { path } })),
    { configMap: { name, optional: true, defaultMode: 0o755 } },
  ];
  const spec = {
    hostNetwork: true,
    tolerations: [{ operator: 'Exists' }],
    containers: [
      container('agent', script, { volumeMounts, securityContext: { capabilities: { add: ['NET_ADMIN'] } } }),
    ],
    volumes: sources.map((source, i) => ({ name: `v${i}`, ...source })),
  };
  return {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name },
    spec: { selector: { matchLabels: { name } }, template: { metadata: { labels: { name } }, spec } },
  };
}

/** @param nextHopOf the address through which a node's pods are routed. Default: the node's own */
export function networkPlugin({ items }: KubeList<Node>, nextHopOf?: (node: string) => string): readonly object[] {
  const name = 'test-net';
  const nodes = items.map(
    ({ metadata, spec, status }) =>
      `${metadata.name} ${nextHopOf?.(metadata.name ?? '') ?? status?.addresses?.[0]?.address} ${spec?.podCIDR}\n`,
  );
  const plugins = [{ type: name }, { type: 'portmap', capabilities: { portMappings: true } }];
  const conflist = JSON.stringify({ name, cniVersion: '0.3.1', plugins });
  return [
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: { program, conflist, nodes: nodes.join('') } },
    nodeAgent(name, agent, ['/opt/cni/bin', '/etc/cni/net.d', '/run/flannel']),
  ];
}

/** A pod named after its node, which serves that name on port 80, and its Service. */
export function webServerOn(name: string): readonly object[] {
  const script = 'trap exit TERM; hostname > /tmp/index.html; httpd -f -h /tmp & wait';
  const metadata = { name, labels: { name } };
  return [
    { apiVersion: 'v1', kind: 'Pod', metadata, spec: { nodeName: name, containers: [container('web', script)] } },
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: { name }, ports: [{ port: 80 }] } },
  ];
}
