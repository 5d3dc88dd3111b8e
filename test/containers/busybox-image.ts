import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../packages/naru/src/host/images/oci-archive.ts';
import { onPath } from '../../scripts/programs.ts';

const run = promisify(execFile);

export const BUSYBOX_IMAGE = 'naru.test/busybox:1';

/** Writes an archive of an image that holds this machine's static busybox and its applets, so that no registry is needed. */
export async function writeBusyboxImage(
  path: string,
  options: { readonly name: string; readonly busybox: string },
): Promise<void> {
  const { name, busybox } = options;
  const applets = (await run(busybox, ['--list'])).stdout
    .split('\n')
    .filter((each) => each !== '' && each !== 'busybox');
  const archive = await imageArchive({
    name,
    architecture: imageArchitecture(),
    config: { Env: ['PATH=/bin'], Cmd: ['sh'] },
    files: [
      { name: 'bin/busybox', data: await readFile(busybox), mode: 0o755 },
      ...applets.map((each) => ({ name: `bin/${each}`, link: 'busybox', mode: 0o777 })),
      { name: 'etc/passwd', data: Buffer.from('root:x:0:0::/:/bin/sh\n') },
      { name: 'tmp/.keep' },
    ],
  });
  await writeFile(path, archive);
}

/**
 * Loads `BUSYBOX_IMAGE` into the nodes of a cluster.
 * @param naru runs a `naru` command on that cluster
 * @returns the output of `naru load`
 */
export async function loadBusybox(naru: (command: string, archive: string) => Promise<string>): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'naru-busybox-'));
  try {
    const archive = join(dir, 'busybox.tar');
    await writeBusyboxImage(archive, { name: BUSYBOX_IMAGE, busybox: (await onPath('busybox')) ?? '' });
    return await naru('load', archive);
  } finally {
    await rm(dir, { recursive: true });
  }
}
