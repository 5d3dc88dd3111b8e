/** The images that the test of `--runtime docker` needs. They are built from Debian's packages, without Docker Hub. */
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { baseRecipe } from '../../packages/naru/src/places/docker/image.ts';
import { DockerCli } from '../../packages/naru/src/host/docker-cli.ts';
import type { DockerEngine } from '../containers/docker-engine.ts';
import { runBuild } from '../containers/image-build.ts';
import { cachedArchive } from '../containers/image-cache.ts';
import { prepareRegistry } from '../containers/nginx-registry.ts';
import { ShellSession } from '../e2e/shell-session.ts';

const BASH = 'tar -ch /bin/bash $(ldd /bin/bash | grep -o "/[^ ]*") --hard-dereference';

/** Gives the engine the cluster's base image, and `shell:1` and `shell:latest` with only bash. @returns an OCI archive of nginx */
export async function prepareImages(engine: DockerEngine): Promise<string> {
  const docker = new DockerCli(engine.env);
  const shell = new ShellSession({ cwd: engine.dir, env: engine.env });
  const base = await baseRecipe();
  let imported: Promise<void> | undefined;
  const importNode = async (): Promise<void> => await (imported ??= engine.importNodeImage('node:24-trixie-slim'));
  const [baseArchive, nginx] = await Promise.all([
    cachedArchive(base.tag.replace(':', '-'), async (file) => {
      await importNode();
      const context = join(engine.dir, 'base-context.tar');
      await writeFile(context, base.context);
      await runBuild(`docker build --network=host --force-rm --tag=${base.tag} - < ${context}`, { env: engine.env });
      await docker.output(['save', `--output=${file}`, base.tag]);
    }),
    cachedArchive('nginx', async (file) => {
      await importNode();
      const dir = join(engine.dir, 'registry');
      await prepareRegistry(async (command) => await runBuild(command, { env: engine.env }), {
        dir,
        flags: '--network=host',
      });
      await copyFile(join(dir, 'image.tar'), file);
    }),
  ]);
  if ((await docker.inspect('image', base.tag)) === undefined) await docker.output(['load', `--input=${baseArchive}`]);
  await shell.type(`docker run --rm --network=none ${base.tag} sh -c '${BASH}' | docker import - shell:1`);
  await docker.output(['tag', 'shell:1', 'shell:latest']);
  return nginx;
}
