import type { Service } from '@naru/api';
import { eachOf } from '@naru/api/rules';
import { cidrWarnings, ipWarnings } from '../warnings.ts';

const TOPOLOGY_HINTS = 'service.kubernetes.io/topology-aware-hints';

const when = (holds: boolean, warning: string): string[] => (holds ? [warning] : []);

export function serviceWarnings({ metadata, spec = {} }: Service): string[] {
  const isHeadless = spec.type === 'ClusterIP' && spec.clusterIP === 'None';
  const isExternalName = spec.type === 'ExternalName';
  const hasExternalIps = spec.externalIPs !== undefined;
  return [
    ...when(
      metadata.annotations?.[TOPOLOGY_HINTS] !== undefined,
      `annotation ${TOPOLOGY_HINTS} is deprecated, please use service.kubernetes.io/topology-mode instead`,
    ),
    ...eachOf('spec.clusterIPs', spec.clusterIPs, ipWarnings),
    ...when(isHeadless && spec.loadBalancerIP !== undefined, 'spec.loadBalancerIP is ignored for headless services'),
    ...when(isHeadless && hasExternalIps, 'spec.externalIPs is ignored for headless services'),
    ...when(isHeadless && spec.sessionAffinity !== 'None', 'spec.SessionAffinity is ignored for headless services'),
    ...eachOf('spec.externalIPs', spec.externalIPs, ipWarnings),
    ...when(
      hasExternalIps && !isHeadless && !isExternalName,
      'spec.externalIPs is deprecated and may no longer be implemented in some clusters',
    ),
    ...ipWarnings('spec.loadBalancerIP', spec.loadBalancerIP),
    ...eachOf('spec.loadBalancerSourceRanges', spec.loadBalancerSourceRanges, cidrWarnings),
    ...when(isExternalName && hasExternalIps, 'spec.externalIPs is ignored when spec.type is "ExternalName"'),
    ...when(
      !isExternalName && spec.externalName !== undefined,
      'spec.externalName is ignored when spec.type is not "ExternalName"',
    ),
    ...when(
      spec.trafficDistribution === 'PreferClose',
      'spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"',
    ),
  ];
}
