// The releases whose data stays supported. Tests and benchmarks name them by version.

/**
 * Oldest first. Three builds print the version 0.1.0, and are numbered here. The data format rises when a release stores something
 * that the previous one cannot read.
 */
export const releases = [
  // The store and the data directory.
  { version: '0.1.0-1', commit: '29c474fd48806ff7e95d9846f4fc5bded111a6d7', dataFormat: 1 },
  // Adds volumes, container nodes and joined nodes.
  { version: '0.1.0-2', commit: '3c4077af2ee43ce23ffc6a71822224bab2d602e5', dataFormat: 2 },
  // Adds backup archives and control-plane machines.
  { version: '0.1.0-3', commit: '022c0b7a28d491b4c65f33bb3266a2f7502d63a4', dataFormat: 3 },
  // Adds IP families, node groups, device claims and the machines' shared settings.
  { version: '0.2.0', commit: '65c707a0231904016dc1a0a75667d557c6c97dcb', dataFormat: 4 },
  // Adds add-on choices, kubeconfig merges and node removals.
  { version: '0.3.0', commit: '0508880b003a2192b10538ed2ef7c3c4d197e6f6', dataFormat: 5 },
  // Adds chosen address ranges.
  { version: '0.4.0', commit: '718079e06912a65422ede973e027541fdbacaf6f', dataFormat: 6 },
  // Adds backups with volumes, host nodes, chosen volume directories and registry credentials.
  { version: '0.5.0', commit: '8476c674b147e07f5048a4094c1dcca0bf7df300', dataFormat: 7 },
  // Adds backups in a restic repository, and notification settings.
  { version: '0.6.0', commit: '3f561d803336530dd653a0a8e93e351657bec4d3', dataFormat: 8 },
] as const;

export type Release = (typeof releases)[number];
export type Version = Release['version'];

export const [oldestRelease] = releases;
export const newestRelease: Release = releases.at(-1) ?? oldestRelease;
