/** The cluster network settings that a joining node needs. */
export type ClusterNetwork = Readonly<
  Record<'podCidr' | 'serviceCidr' | 'loadBalancerCidr' | 'dnsServiceIp', string>
> & {
  /** The CIDR of the container nodes on the control-plane host; undefined if there are none. */
  readonly nodeCidr?: string;
};
