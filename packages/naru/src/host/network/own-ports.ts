/** Admits nodes and pods to the cluster's own ports on this host, behind a firewall that drops incoming connections, such as ufw. */
import type { IpFamilyName } from '@naru/api';
import { portOffsets } from '../../spec/ports.ts';
import { rulesIn, type Rule } from './firewall.ts';

/** The ports of a control plane that pods use. The host's other ports stay subject to its firewall. */
export function controlPlanePorts(portBase: number): readonly string[] {
  const { apiserver, clusterDns, ingressHttp, ingressHttps, monitoring } = portOffsets;
  const tcp = [apiserver, clusterDns, ingressHttp, ingressHttps, monitoring].map((each) => `${portBase + each}/tcp`);
  return [...tcp, `${portBase + clusterDns}/udp`];
}

/** @param ports as `6443/tcp` */
export function inputRules(family: IpFamilyName, device: string, ports: readonly string[]): readonly Rule[] {
  const texts = ports
    .map((each) => each.split('/'))
    .map(([port, protocol]) => `INPUT -i ${device} -p ${protocol} --dport ${port} -j ACCEPT`);
  return rulesIn(family, texts);
}
