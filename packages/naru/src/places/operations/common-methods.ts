/** The methods that local and Compose clusters share, because both are reached from this process. */
import { createLogger } from '@naru/component';
import { pause } from '@naru/component/poll';
import { takeFullBackup } from '../../backups/full-backup.ts';
import { takePlainBackup } from '../../backups/plain-backup.ts';
import { NotRunningError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { earliestExpiry } from '../../pki/certificate-expiry.ts';
import { ensureClusterPki, keepRenewed } from '../../pki/cluster-pki.ts';
import { hideFromGit } from '../../state/data-dir.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import { StoreObserver } from '../../store/observer/store-observer.ts';
import { printStore, type StoreView } from '../../store/observer/store-view.ts';
import { printSize, type SnapshotOptions } from '../../store/take-backup.ts';
import { dashboardLine } from '../../supervisor/services/dashboard/host-dashboard.ts';
import type { Backend } from '../backend.ts';
import { manageMembers } from './members.ts';
import { printLeader } from '../../supervisor/status/store-state.ts';
import { deleteToken, listTokens } from './tokens.ts';

/** How often `naru watch` looks for members that have joined or left. */
const MEMBERS_POLL_MS = 1000;

interface ClusterAccess {
  readonly controlPlane: () => Promise<ControlPlane>;
  /** @throws NotRunningError */
  readonly requireRunning: () => Promise<unknown>;
  /** Undefined until the cluster is ready. */
  readonly dashboardUrl: () => Promise<string | undefined>;
  /** Where a backup comes from if no member answers. */
  readonly stopped: (controlPlane: ControlPlane) => SnapshotOptions['stopped'];
}

type Common = Pick<
  Backend,
  'dashboard' | 'leader' | 'watch' | 'member' | 'backup' | 'listTokens' | 'deleteToken' | 'pki'
>;

export function commonMethods(
  { controlPlane, requireRunning, dashboardUrl, stopped }: ClusterAccess,
  context: CommandContext,
): Common {
  const { dataDir, print, signal } = context;
  return {
    async dashboard() {
      const url = await dashboardUrl();
      if (url === undefined)
        throw new NotRunningError(
          'no dashboard is running: it starts on the control-plane host once the cluster is ready',
        );
      print(dashboardLine(url));
    },
    leader: async () => await printLeader(await controlPlane(), context),
    async watch({ json }) {
      await requireRunning();
      const show = json ? (view: StoreView) => print(JSON.stringify(view)) : printStore(print);
      await using observer = await StoreObserver.start(await controlPlane(), show);
      while (!signal.aborted) {
        await observer.setMembers(storeMembersOf(await controlPlane()));
        await pause(MEMBERS_POLL_MS, signal);
      }
    },
    member: async (request) => await manageMembers(request, await controlPlane(), requireRunning, context),
    async backup({ isFull, hasVolumes, file, forEtcd }) {
      const cluster = await controlPlane();
      const options = { controlPlane: cluster, file, stopped: stopped(cluster), forEtcd };
      await (isFull
        ? takeFullBackup({ ...options, volumes: hasVolumes === true ? 'archived' : undefined }, context)
        : takePlainBackup(options, context));
      if (file !== undefined) await printSize(file, context);
    },
    listTokens: async () => await listTokens(context),
    deleteToken: async (token) => await deleteToken(token, context),
    async pki(options, { keepsRenewed }) {
      await ensureClusterPki(options);
      await hideFromGit(dataDir);
      const expiry = await earliestExpiry(dataDir, dataDir);
      print(`certificates and kubeconfigs are in ${dataDir}; earliest certificate expiry: ${expiry}`);
      if (keepsRenewed) await keepRenewed(options, { logger: createLogger({ name: 'naru', level: 'warn' }), signal });
    },
  };
}
