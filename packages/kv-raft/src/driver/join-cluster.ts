import type { RemoteCluster } from '../peer/discovery.ts';
import type { WalMetadata } from '../wal/record.ts';
import type { InitialMember } from './membership.ts';

function urlsKey(urls: readonly string[]): string {
  return urls.toSorted().join();
}

/**
 * Returns the member and cluster IDs of a joining member. The member must already have been added to the cluster, and
 * `--initial-cluster` must list exactly the cluster's members.
 * @throws Error that describes the mismatch
 */
export function joinCluster(members: readonly InitialMember[], name: string, remote: RemoteCluster): WalMetadata {
  if (members.length !== remote.members.length)
    throw new Error(
      `error validating peerURLs: member count is unequal: --initial-cluster has ${members.length}, the cluster ${remote.members.length}`,
    );
  const byUrls = new Map(remote.members.map((member) => [urlsKey(member.peerUrls), member]));
  for (const { name: each, peerUrls } of members)
    if (!byUrls.has(urlsKey(peerUrls)))
      throw new Error(
        `error validating peerURLs: unmatched member while checking PeerURLs (${each}=${peerUrls.join()})`,
      );
  const own = byUrls.get(urlsKey(members.find((each) => each.name === name)?.peerUrls ?? []));
  if (own === undefined) throw new Error(`couldn't find local name "${name}" in the initial cluster configuration`);
  return { memberId: own.id, clusterId: remote.clusterId };
}
