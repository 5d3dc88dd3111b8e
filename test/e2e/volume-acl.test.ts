import { createWriteStream, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import t from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import { encodeArchive } from '../../packages/naru/src/backups/backup-archive.ts';
import { findVolumes, packVolumes, restoreVolumes } from '../../packages/naru/src/backups/volume-backup.ts';
import type { CommandContext } from '../../packages/naru/src/base/terminal.ts';
import { describeCluster } from '../../packages/naru/src/machine/describe-machine.ts';
import { defaultOptions } from '../../packages/naru/src/spec/options.ts';
import { ensureSetfacl } from '../../scripts/programs.ts';

await ensureSetfacl();

await t.test("a volume's ACLs are backed up by number, so they do not depend on a machine's user names", async (t) => {
  const dataDir = t.testdir({ snapshot: 'store' });
  const [volume, file] = [join(dataDir, 'node-1', 'local-volumes', 'pvc-a'), join(dataDir, 'backup.tar')];
  const { uid, username } = userInfo();
  mkdirSync(join(volume, 'directory'), { recursive: true });
  for (const name of ['shared', 'directory/plain']) writeFileSync(join(volume, name), '');
  await runProgram('setfacl', [`--modify=u:${uid}:rw`, join(volume, 'shared')]);
  await runProgram('setfacl', [`--modify=d:u:${uid}:rx`, join(volume, 'directory')]);
  const acls = async (): Promise<string> =>
    (await runProgram('getfacl', ['--numeric', 'shared', 'directory', 'directory/plain'], { cwd: volume })).stdout;
  const before = await acls();

  const cluster = describeCluster({ ...defaultOptions, dataDir });
  const context = { print: (line: string) => t.comment(line), env: process.env } as CommandContext;
  const configuration = { options: undefined, keys: new Map(), files: [] };
  await pipeline(
    encodeArchive(
      configuration,
      join(dataDir, 'snapshot'),
      packVolumes(findVolumes(cluster), { controlPlane: cluster, contents: { volumes: [] } }, context),
    ),
    createWriteStream(file),
  );
  t.notOk(readFileSync(file).includes(`user:${username}:`));
  renameSync(volume, `${volume}.old`);
  await restoreVolumes(file, cluster, context);
  t.equal(await acls(), before);
});
