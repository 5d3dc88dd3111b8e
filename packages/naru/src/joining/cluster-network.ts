/** The cluster network settings that a joining node needs. */
export type ClusterNetwork = Readonly<
  Record<'podCidr' | 'serviceCidr' | 'loadBalancerCidr' | 'dnsServiceIp', string>
> & {
  /** The CIDR of the container nodes on the control-plane host; undefined if there are none. */
  readonly nodeCidr?: string;
  /** The address of the machine that hosts `nodeCidr`. Default: the address of the server that the node joined. */
  readonly nodeGateway?: string;
};
