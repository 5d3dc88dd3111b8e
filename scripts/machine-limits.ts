/**
 * What the CI machine cannot do. A test that is skipped with one of these reasons is reported as skipped; any other skip fails CI.
 * Tests take the reason from here.
 */
export const machineLimits = {
  ipvs: 'the kernel has no IPVS (npm run test:ipvs runs this in a virtual machine)',
  containerd2: 'containerd is older than 2.1 (npm run test:containerd-2 runs this with a newer one)',
  oracle: 'NARU_UPSTREAM_DIR does not name the programs that the recordings come from (see test/interop/README.md)',
  codeCache: "this Node, like conda-forge's, was built without an embedded code cache",
} as const;

/** Whether CI accepts a skip with this reason. */
export function isMachineLimit(reason: string): boolean {
  return Object.values<string>(machineLimits).includes(reason);
}
