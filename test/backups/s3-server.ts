import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import { ensureMinio } from '../../scripts/programs.ts';
import type { MachineCluster } from '../high-availability/machine-cluster.ts';

const PORT = 9000;

export interface S3Server {
  /** A restic repository that does not exist yet. */
  readonly repository: string;
  readonly credentials: { readonly AWS_ACCESS_KEY_ID: string; readonly AWS_SECRET_ACCESS_KEY: string };
}

/** Runs MinIO on a machine, until that is powered off. */
export async function startS3Server({ machines, dir }: MachineCluster, machine: string): Promise<S3Server> {
  const [user, password] = [randomBytes(10).toString('hex'), randomBytes(20).toString('hex')];
  const [home, address] = [join(dir, 'minio'), `${machines.addressOf(machine)}:${PORT}`];
  await mkdir(home);
  await writeFile(join(home, 'env'), `MINIO_ROOT_USER=${user}\nMINIO_ROOT_PASSWORD=${password}\n`);
  const script = `set -a; . "$1/env"; HOME=$1 MINIO_UPDATE=off MINIO_BROWSER=off
    "$2" server --address "$3" "$1/data" > "$1/log" 2>&1 &`;
  await machines.within(machine, 'sh', '-ec', script, 'sh', home, await ensureMinio(), address);
  const health = `http://${address}/minio/health/cluster`;
  await eventually(async () => await machines.within(machine, 'busybox', 'wget', '-Y', 'off', '-qO-', health));
  return {
    repository: `s3:http://${address}/backups/naru`,
    credentials: { AWS_ACCESS_KEY_ID: user, AWS_SECRET_ACCESS_KEY: password },
  };
}
