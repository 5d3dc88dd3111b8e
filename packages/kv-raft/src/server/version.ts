/** The etcd version whose behavior and JSON gateway kv-raft matches. Clients use it for feature detection. */
export const ETCD_VERSION = '3.4.34';
/** The cluster version that `/version` reports. */
export const CLUSTER_VERSION = '3.4.0';
