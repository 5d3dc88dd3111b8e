import { parseIp } from '@naru/api';
import { formatHostPort, parseDuration } from '@naru/component';
import {
  fieldError,
  loadConfigurationFile,
  parseConfiguration,
  unsupportedValue,
  validate,
} from '@naru/component/configuration';
import { configSchema, masqueradeSchema, unused } from './config-schema.ts';
import { DEFAULT_PROXY_MODE, proxyModes } from './server.ts';

const HEALTHZ_PORT = 10_256;

/** A file that kubeadm has made names every field. */
function isSet(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.values(value).some(isSet);
  return ![undefined, null, '', '0', '0s', 0, false].includes(value as null);
}

/**
 * Reads a KubeProxyConfiguration (kubeproxy.config.k8s.io/v1alpha1). `values`: what it says, by the names of the flags that say the same.
 * `ignored`: fields that are set there and say nothing here.
 * @throws UsageError that names the field
 */
export function parseConfig(text: string) {
  const root = parseConfiguration(text, configSchema, {
    flag: 'config',
    kind: 'KubeProxyConfiguration',
    apiVersions: ['kubeproxy.config.k8s.io/v1alpha1'],
  });
  const { ipvs = {}, nodePortAddresses = [], clusterCIDR = '', detectLocalMode = '' } = root;
  const setIn = (section: keyof typeof unused): string[] => {
    const fields: Readonly<Record<string, unknown>> = (section === '' ? root : root[section]) ?? {};
    return unused[section]
      .filter((name) => isSet(fields[name]))
      .map((name) => (section === '' ? name : `${section}.${name}`));
  };
  const ignored = [
    ...setIn(''),
    ...(['', 'ClusterCIDR'].includes(detectLocalMode) ? [] : ['detectLocalMode']),
    ...(['clientConnection', 'iptables', 'nftables', 'ipvs'] as const).flatMap(setIn),
  ];
  const mode = modeOf(root.mode ?? '');
  const section = mode === 'nftables' ? 'nftables' : 'iptables';
  const rules = validate(masqueradeSchema, root[section] ?? {}, { source: '--config', at: section });
  const healthz = nonEmpty(root.healthzBindAddress) ?? '0.0.0.0';
  const values = {
    kubeconfig: nonEmpty(root.clientConnection?.kubeconfig),
    'hostname-override': nonEmpty(root.hostnameOverride),
    'bind-address': nonEmpty(root.bindAddress) ?? '0.0.0.0',
    'healthz-bind-address':
      parseIp(healthz) === undefined ? healthz : formatHostPort({ host: healthz, port: HEALTHZ_PORT }),
    'nodeport-addresses': nodePortAddresses.length === 0 ? ['primary'] : nodePortAddresses,
    'cluster-cidr': clusterCIDR.split(',').filter((each) => each !== ''),
    'proxy-mode': mode,
    'masquerade-all': rules.masqueradeAll ?? false,
    'iptables-masquerade-bit': rules.masqueradeBit ?? 14,
    'ipvs-scheduler': nonEmpty(ipvs.scheduler) ?? 'rr',
    'ipvs-exclude-cidrs': ipvs.excludeCIDRs ?? [],
    'ipvs-strict-arp': ipvs.strictARP ?? false,
    'ipvs-tcp-timeout': parseDuration(ipvs.tcpTimeout ?? '') ?? 0,
    'ipvs-tcpfin-timeout': parseDuration(ipvs.tcpFinTimeout ?? '') ?? 0,
    'ipvs-udp-timeout': parseDuration(ipvs.udpTimeout ?? '') ?? 0,
  };
  return { values, ignored };
}

function nonEmpty(text: string | undefined): string | undefined {
  return text === '' ? undefined : text;
}

function modeOf(given: string): (typeof proxyModes)[number] {
  if (given === '') return DEFAULT_PROXY_MODE;
  const mode = proxyModes.find((each) => each === given);
  if (mode === undefined) throw fieldError('--config', 'mode', unsupportedValue(given, proxyModes));
  return mode;
}

/** The same of a file. */
export async function readConfig(path: string): Promise<ReturnType<typeof parseConfig>> {
  return await loadConfigurationFile('config', path, parseConfig);
}
