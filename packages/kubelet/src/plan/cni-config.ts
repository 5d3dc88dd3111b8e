/** A CNI configuration list with host-local IPAM. */
import { allAddresses, familyOf } from '@naru/api';

interface Ipam {
  readonly dataDir?: string;
  ranges?: readonly (readonly { readonly subnet: string }[])[];
  routes?: readonly { readonly dst: string }[];
}

export interface CniConfig {
  readonly name: string;
  readonly plugins?: readonly { readonly bridge?: string; readonly ipam?: Ipam }[];
}

export const ipamPluginOf = ({ plugins }: CniConfig) => plugins?.find(({ ipam }) => ipam?.ranges !== undefined);

export const subnetsOf = ({ ranges = [] }: Ipam): readonly string[] => ranges.flatMap(([range]) => range?.subnet ?? []);

/** Gives pods one address from each CIDR and, if they have a default route, one in each family. */
export function setSubnets(ipam: Ipam, podCIDRs: readonly string[]): void {
  const { ranges = [], routes = [] } = ipam;
  ipam.ranges = podCIDRs.map((subnet) => {
    const [range, ...others] = ranges.find(([each]) => familyOf(each?.subnet ?? '') === familyOf(subnet)) ?? [];
    return [{ ...range, subnet }, ...others];
  });
  const specific = routes.filter(({ dst }) => dst !== allAddresses[familyOf(dst)]);
  const defaults = podCIDRs.map((cidr) => allAddresses[familyOf(cidr)]);
  if (specific.length < routes.length)
    ipam.routes = [...defaults.map((dst) => routes.find((each) => each.dst === dst) ?? { dst }), ...specific];
}

export const formatCniConfig = (config: CniConfig): string => `${JSON.stringify(config, undefined, 2)}\n`;

/** Fills in a template whose only range is `{{.PodCIDR}}`. */
export function renderCniTemplate(template: string, podCIDRs: readonly string[]): string {
  const text = template.replaceAll('{{.PodCIDR}}', podCIDRs[0] ?? '');
  const config = JSON.parse(text) as CniConfig;
  const ipam = ipamPluginOf(config)?.ipam;
  if (ipam === undefined) return text;
  setSubnets(ipam, podCIDRs);
  return formatCniConfig(config);
}
