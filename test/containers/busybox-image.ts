import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { imageArchive } from '../../packages/naru/src/machine/oci-archive.ts';
import { imageArchitecture } from '../../packages/naru/src/machine/built-in-images.ts';

const run = promisify(execFile);

/** Writes an archive of an image that holds this machine's static busybox and its applets, so that no registry is needed. */
export async function writeBusyboxImage(
  path: string,
  options: { readonly name: string; readonly busybox: string },
): Promise<void> {
  const { name, busybox } = options;
  const applets = (await run(busybox, ['--list'])).stdout
    .split('\n')
    .filter((each) => each !== '' && each !== 'busybox');
  const archive = imageArchive({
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
