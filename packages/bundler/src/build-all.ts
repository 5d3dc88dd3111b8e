import { totalmem } from 'node:os';
import type { build as esbuild, BuildOptions, BuildResult } from 'esbuild';

/** esbuild needs about 1.3 GiB to link all bundles at once. */
const PARALLEL_BYTES_MIN = 2 ** 31;

interface Build extends BuildOptions {
  readonly entryPoints: { readonly in: string; readonly out: string }[];
  readonly metafile: true;
  readonly write: false;
}

/** Runs the builds at once or, with little memory, one entry point at a time. */
export async function buildAll(build: typeof esbuild, builds: readonly Build[]): Promise<BuildResult<Build>[]> {
  if (Math.min(totalmem(), process.constrainedMemory() || Infinity) >= PARALLEL_BYTES_MIN)
    return await Promise.all(builds.map(async (each) => await build(each)));
  const results: BuildResult<Build>[] = [];
  // esbuild's process inherits this limit. Later Go programs, such as containerd, must not.
  const own = process.env['GOMEMLIMIT'];
  process.env['GOMEMLIMIT'] ??= '200MiB';
  try {
    for (const each of builds)
      for (const entry of each.entryPoints) results.push(await build({ ...each, entryPoints: [entry] }));
  } finally {
    if (own === undefined) delete process.env['GOMEMLIMIT'];
  }
  return results;
}
