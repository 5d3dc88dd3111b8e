// The third-party packages whose code or data the npm package contains.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bundledFilesOf } from '@naru/bundler';

/** The API's descriptions in packages/api/generated come from this package's models. */
const SCHEMA_SOURCE = 'node_modules/@kubernetes/client-node';

export interface Package {
  readonly dir: string;
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly author?: string | { readonly name: string };
}

export async function packageIn(dir: string): Promise<Package> {
  return { ...(JSON.parse(await readFile(join(dir, 'package.json'), 'utf8')) as Package), dir };
}

/** The packages in the bundles of `root`/dist. A version that is installed in several directories appears once. */
export async function bundledPackages(root: string): Promise<readonly Package[]> {
  const dirs = bundledFilesOf(root).flatMap(
    (file) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/u.exec(file) ?? [],
  );
  const packages = await Promise.all(
    [...new Set([...dirs, SCHEMA_SOURCE])].map(async (dir) => await packageIn(join(root, dir))),
  );
  const byId = new Map(packages.map((each) => [`${each.name} ${each.version}`, each]));
  return [...byId].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, each]) => each);
}
