import { jsonSchema } from '@naru/component/configuration';

const { anything, boolean, duration, integer, named, object, string, strings } = jsonSchema;

/** Upstream configuration fields that this kube-proxy ignores, keyed by section ('' is the top level). */
export const unused = {
  '': [
    'featureGates',
    'logging',
    'bindAddressHardFail',
    'enableProfiling',
    'showHiddenMetricsForVersion',
    'serviceProxyName',
    'winkernel',
    'detectLocal',
    'oomScoreAdj',
    'conntrack',
    'configSyncPeriod',
    'portRange',
    'windowsRunAsService',
  ],
  clientConnection: ['acceptContentTypes', 'contentType', 'qps', 'burst'],
  iptables: ['minSyncPeriod'],
  nftables: ['minSyncPeriod', 'tableName'],
  ipvs: ['minSyncPeriod'],
} as const;

function ignored<const Name extends string>(names: readonly Name[]): Record<Name, typeof anything> {
  return Object.fromEntries(names.map((name) => [name, anything])) as Record<Name, typeof anything>;
}

/** The masquerade fields are validated later, and only in the section that the proxy mode uses. */
const masquerade = { masqueradeBit: anything, masqueradeAll: anything };

export const masqueradeSchema = named(
  'kube-proxy-masquerade',
  object(
    { masqueradeBit: integer({ minimum: 0, maximum: 31 }), masqueradeAll: boolean },
    { additionalProperties: true },
  ),
);

export const configSchema = named(
  'kube-proxy-configuration',
  object({
    ...ignored(unused['']),
    apiVersion: anything,
    kind: anything,
    clientConnection: object({ ...ignored(unused.clientConnection), kubeconfig: string }),
    hostnameOverride: string,
    bindAddress: string,
    healthzBindAddress: string,
    metricsBindAddress: string,
    mode: string,
    iptables: object({ ...ignored(unused.iptables), ...masquerade, localhostNodePorts: boolean, syncPeriod: duration }),
    nftables: object({ ...ignored(unused.nftables), ...masquerade, syncPeriod: duration }),
    ipvs: object({
      ...ignored(unused.ipvs),
      syncPeriod: duration,
      scheduler: string,
      excludeCIDRs: strings,
      strictARP: boolean,
      tcpTimeout: duration,
      tcpFinTimeout: duration,
      udpTimeout: duration,
    }),
    detectLocalMode: string,
    clusterCIDR: string,
    nodePortAddresses: strings,
  }),
);
