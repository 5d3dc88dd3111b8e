/**
 * Changes of Kubernetes 1.37, and differences that the compatibility page or the API server's README lists. Each `line` matches
 * `DOCUMENT @ PLACE: naru VALUE, upstream VALUE`.
 */
export const knownDocumentDifferences: readonly { readonly reason: string; readonly line: RegExp }[] = [
  {
    reason: 'Since 1.37, CRDs have more columns (kubernetes/kubernetes#131599).',
    line: /^columns of \S+\/customresourcedefinitions /u,
  },
  {
    reason: 'Since 1.37, the alpha fields for node resources of devices have other names.',
    line: /^OpenAPI .*\.(NodeAllocatableResourceMapping: naru nothing|NodeAllocatableResourceClaimStatus\.required)/u,
  },
  {
    reason: 'Since 1.37, this version has PodCertificateRequests, and so their conditions.',
    line: /^OpenAPI apis\/certificates\.k8s\.io\/v1 @ \S+\.meta\.v1\.Condition: .* upstream nothing$/u,
  },
  {
    reason: "The oracle's rows of IPAddresses have an age, but it lacks the column.",
    line: /^columns of \S+\/ipaddresses /u,
  },
  {
    reason:
      "naru's OpenAPI has no discovery and deprecated watch paths, and so not the definitions that only those use.",
    line: /^OpenAPI .*\.(APIGroup\w*|APIResource\w*|APIVersions|GroupVersionForDiscovery|ServerAddressByClientCIDR|WatchEvent|RawExtension|version\.Info): naru nothing/u,
  },
  {
    reason: 'Upstream lists DeleteOptions as a kind of every group.',
    line: /^OpenAPI .*\.DeleteOptions\.x-kubernetes-group-version-kind: /u,
  },
  {
    reason: "naru's own components have roles.",
    line: /^\w+ @ (kube-system\/)?system:(aggregated-metrics-reader|cluster-dns|controller:local-volume-provisioner|dashboard(-example)?|ingress|load-balancer-\w+|metrics-server|network-policy): .* upstream nothing$/u,
  },
  {
    reason: 'All controllers share one identity, and naru binds what upstream leaves to the installer.',
    line: /bindings @ (.*User \/system:(kube-controller-manager|metrics-server)|system:kubelet-api-admin): .* upstream nothing$/u,
  },
  {
    reason: 'The storage version migrator does not apply objects, so it needs no right to create them.',
    line: /^clusterroles @ system:controller:storage-version-migrator-controller\.\*/u,
  },
  {
    reason: "These controllers of naru need more than upstream's.",
    line: /^clusterroles @ system:controller:(certificate-controller\.signers|disruption-controller\.(pods\.:|poddisruptionbudgets\/status)|pod-garbage-collector\.\/memory-budget|replica(set|tion)-controller\.replica)/u,
  },
];
