/** The files that a cluster's options name, such as the encryption provider configuration. */
import { stat } from 'node:fs/promises';
import { relative, resolve } from 'node:path';
import { readBytes } from '@naru/component';
import { entryOf, layouts, type Entry } from '../spec/data-dir-layout.ts';
import { ENCRYPTION_FLAG, parseConfigurationSetting, parsePathSetting } from '../spec/extra-config.ts';
import type { ClusterOptions } from '../spec/options.ts';
import type { NamedFile } from './backup-archive.ts';

/** Whether naru writes the file itself at each start. */
function isGenerated(dataDir: string, path: string): boolean {
  let entry: Entry | undefined = layouts.cluster;
  for (const name of relative(dataDir, resolve(dataDir, path)).split('/'))
    entry = typeof entry === 'object' ? entryOf(entry, name) : undefined;
  return entry === 'file';
}

function namedPaths({ dataDir, etcd, extraConfig = [] }: ClusterOptions): readonly { flag: string; path: string }[] {
  const ofEtcd = Object.entries({ 'etcd-cafile': etcd?.ca, 'etcd-certfile': etcd?.cert, 'etcd-keyfile': etcd?.key });
  return [
    ...ofEtcd.flatMap(([flag, path]) => (path === undefined ? [] : [{ flag, path }])),
    ...extraConfig
      .flatMap((each) => parseConfigurationSetting(each) ?? [])
      .filter(({ path }) => !isGenerated(dataDir, path)),
  ];
}

/** Undefined for a directory or a device. */
async function readRegularFile(file: string): Promise<Buffer | undefined> {
  return (await stat(file)).isFile() ? await readBytes(file) : undefined;
}

/**
 * Reads the files. Relative paths begin at the data directory, which is the components' working directory.
 * @param skip receives the reason for each file that is left out, and whether the cluster's data is unreadable without it
 */
export async function readOptionFiles(
  options: ClusterOptions,
  skip: (reason: string, file: { readonly isEssential: boolean }) => void,
): Promise<readonly NamedFile[]> {
  const files = new Map<string, Buffer>();
  for (const { flag, path } of namedPaths(options)) {
    const data = await readRegularFile(resolve(options.dataDir, path)).catch(({ message }: Error) =>
      skip(`the file of --${flag}: ${message}`, { isEssential: flag === ENCRYPTION_FLAG }),
    );
    if (data !== undefined) files.set(path, data);
  }
  return Array.from(files, ([path, data]) => ({ path, data }));
}

/** Points the options at the copies of their files. `copies` maps a path, as the options spell it, to that of its copy. */
export function withCopies(options: ClusterOptions, copies: ReadonlyMap<string, string>): ClusterOptions {
  const { etcd, extraConfig } = options;
  const moved = (path: string | undefined): string | undefined => copies.get(path ?? '') ?? path;
  return {
    ...options,
    etcd: etcd && { ...etcd, ca: moved(etcd.ca), cert: moved(etcd.cert), key: moved(etcd.key) },
    extraConfig: extraConfig?.map((setting) => {
      const path = parsePathSetting(setting)?.path;
      return path === undefined ? setting : `${setting.slice(0, -path.length)}${moved(path)}`;
    }),
  };
}
