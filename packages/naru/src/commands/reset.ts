import { removeFolder } from '@naru/component';
import { resolveOptions } from '../cluster-file.ts';
import { refuseCompose } from '../find-cluster.ts';
import { dataDirFlag, parseWords, type Command } from './command.ts';
import { findInstallation, stopAll } from './control.ts';

export const resetCommand: Command = {
  summary: 'stop the cluster if it runs, and delete its data dir',
  usage: 'naru reset [--data-dir D]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    await refuseCompose(dataDir, 'run `docker compose down --volumes`');
    await stopAll(dataDir, context);
    const installation = await findInstallation(dataDir, context);
    if (installation === undefined) {
      context.print(`nothing to delete: ${dataDir} holds no cluster`);
      return 0;
    }
    const { etcd } = await resolveOptions(dataDir, {}).catch(() => ({ etcd: undefined }));
    await installation.release();
    // Pods of a cluster that was killed may still have folders of the machine mounted there.
    removeFolder(dataDir);
    context.print(`deleted ${dataDir}`);
    if (etcd !== undefined) context.print(`the cluster's objects remain in etcd (${etcd.servers.join(', ')})`);
    return 0;
  },
};
