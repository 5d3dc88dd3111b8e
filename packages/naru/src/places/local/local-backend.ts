/** A cluster or a joined node whose supervisor runs on this host. */
import { UsageError } from '@naru/component';
import { restoreClaim } from '../../backups/repository/restore-claim.ts';
import { printCatalog } from '../../backups/repository/restore-cluster.ts';
import { rotateBackups } from '../../backups/rotate-backups.ts';
import { NotRunningError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { savedCluster, savedMachine } from '../../machine/saved-machine.ts';
import { kindOf } from '../../state/data-dir.ts';
import { memberDataDirs } from '../../store/member-launch.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import type { Backend } from '../backend.ts';
import { commonMethods } from '../operations/common-methods.ts';
import { imageMethods } from '../operations/image-methods.ts';
import { changeKubeconfig } from '../operations/merge-kubeconfig.ts';
import { createToken, ownCluster } from '../operations/tokens.ts';
import { down } from './down.ts';
import { requireUnit } from './enable-unit.ts';
import { joinMachine } from './join.ts';
import { logs } from './logs.ts';
import { reset } from './reset.ts';
import { restore } from './restore.ts';
import { status } from './status.ts';
import { unitActions } from './unit.ts';
import { up } from './up.ts';
import { upgradeMachine } from './upgrade.ts';

const pastTense = { kill: 'killed', pause: 'paused', resume: 'resumed', restart: 'restarted' } as const;

export function localBackend(context: CommandContext): Backend {
  const { dataDir, print } = context;
  const supervisor = new ControlClient(dataDir);
  const controlPlane = async (): Promise<ControlPlane> => await savedCluster(dataDir);
  const access = {
    controlPlane,
    requireRunning: async () => await supervisor.status(),
    dashboardUrl: async () => (await supervisor.status()).dashboardUrl,
    stopped: (cluster: ControlPlane) =>
      cluster.etcd !== undefined
        ? { advice: 'etcd must be running for a backup' }
        : { dataDirs: memberDataDirs(cluster.processes) },
  };
  const imageStores = async () => await (await savedMachine(dataDir)).nodes.openHost(context).imageStores();
  const check = async ({ startsAtBoot }: { readonly startsAtBoot?: boolean }): Promise<void> => {
    if (startsAtBoot !== true) return;
    if (process.geteuid?.() !== 0) throw new UsageError('a server requires root; run the command with sudo');
    await requireUnit(context);
  };
  return {
    ...commonMethods(access, context),
    ...imageMethods(imageStores, context),
    up: async (request) => await check(request).then(async () => await up(request, context)),
    join: async (request) => await check(request).then(async () => await joinMachine(request, context)),
    down: async (graceMs) => await down(graceMs, context),
    upgrade: async (request) => await upgradeMachine(request, context),
    reset: async (request) => await reset(request, context),
    kubeconfig: async (request) => await changeKubeconfig(request, context),
    unit: async (action, timeoutMs) => await unitActions[action](context, timeoutMs),
    status: async ({ fails }) => ((await status(context)) || !fails ? 0 : 1),
    logs: async (name, options) => await logs(name, options, context),
    async rotateBackups() {
      const cluster = await controlPlane();
      if (kindOf(dataDir) === undefined) throw new NotRunningError(`no cluster found in ${dataDir}`);
      await rotateBackups(cluster, context);
    },
    listBackups: async (request) => await printCatalog(request, await controlPlane(), context),
    restoreClaim: async (request) =>
      await supervisor.status().then(async () => await restoreClaim(request, await controlPlane(), context)),
    restore: async (request) => await check(request).then(async () => await restore(request, context)),
    createToken: async (request) => await createToken(ownCluster(await controlPlane(), context), request, context),
    async control(action, name) {
      const names = await supervisor.act(action, name);
      print(names.length === 0 ? 'nothing to do' : `${pastTense[action]} ${names.join(', ')}`);
    },
  };
}
