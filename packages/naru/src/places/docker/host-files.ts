/** The flags of `naru up` that name files on the host, which the cluster's container cannot see. */
import { posix, resolve } from 'node:path';
import { readBytes, UsageError, type Flag } from '@naru/component';
import { readNotifyUrl } from '../../health/webhook.ts';
import { tar } from '../../host/images/oci-archive.ts';
import { parsePathSetting } from '../../spec/extra-config.ts';
import { VOLUME_DIR } from './container-spec.ts';

/** In /etc, which stays out of the volume. */
const COPIES_DIR = 'etc/naru-host-files';

export interface HostFiles {
  /** The flags, with the paths of the copies. */
  readonly flags: readonly Flag[];
  /** The copies, as a tar archive to extract at the container's root. Undefined if there are none. */
  readonly archive: Buffer | undefined;
}

function refuseHostPath(setting: string): void {
  const path = parsePathSetting(setting)?.path;
  if (path === undefined || posix.normalize(path).startsWith(`${VOLUME_DIR}/`)) return;
  throw new UsageError(
    `--extra-config ${setting}: with --runtime docker, components cannot see the host's files. ` +
      `Use a path under ${VOLUME_DIR}, the cluster's volume; \`docker cp FILE CONTAINER:${VOLUME_DIR}/\` puts a file there`,
  );
}

/** Reads the files that naru needs only at a start. @throws UsageError for a file that is unreadable or cannot be passed on */
export async function collectHostFiles(given: readonly Flag[], cwd: string): Promise<HostFiles> {
  const copies: { readonly name: string; readonly data: Buffer; readonly mode: number }[] = [];
  const add = (flag: string, data: Buffer): string => {
    const name = `${COPIES_DIR}/${flag}-${copies.length + 1}`;
    copies.push({ name, data, mode: 0o600 });
    return `/${name}`;
  };
  const copy = async (flag: string, file: string): Promise<string> => {
    if (file === '') return file;
    const data = await readBytes(resolve(cwd, file)).catch((cause: Error) => {
      throw new UsageError(`--${flag}: ${cause.message}`, { cause });
    });
    return add(flag, data);
  };
  const flags: Flag[] = [];
  for (const { name, value } of given) {
    if (name.startsWith('etcd-')) throw new UsageError(`--${name}: --runtime docker does not support an external etcd`);
    if (name === 'container-runtime-endpoint' || name === 'local-volume-dir')
      throw new UsageError(`--${name} cannot be used with --runtime docker`);
    if (['backup-dir', 'backup-to', 'backup-credentials'].includes(name))
      throw new UsageError(
        `--${name} cannot be used with --runtime docker; \`naru backup FILE --full\` writes to the host`,
      );
    if (name === 'extra-config') for (const each of value.split(',')) refuseHostPath(each);
    if (name === 'containerd-config' || name === 'registry-credentials')
      flags.push({ name, value: await copy(name, value) });
    // The URL is a credential, and the container's command line is public.
    else if (name === 'notify' && value !== '')
      flags.push({ name, value: add(name, Buffer.from(await readNotifyUrl(value, cwd))) });
    else if (name === 'registry-ca')
      for (const each of value.split(',')) {
        const start = each.indexOf('=') + 1;
        flags.push({ name, value: start === 0 ? each : each.slice(0, start) + (await copy(name, each.slice(start))) });
      }
    else flags.push({ name, value });
  }
  return { flags, archive: copies.length === 0 ? undefined : await tar(copies) };
}
