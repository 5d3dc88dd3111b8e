import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { valueOf } from '../base/command-line.ts';
import { launcherSettings } from '../base/launcher-settings.ts';
import type { CommandContext } from '../base/terminal.ts';
import { refuseOtherUser } from '../state/data-dir.ts';
import type { Backend } from './backend.ts';
import { composeBackend, readComposeNodes } from './compose/compose-backend.ts';
import { hasRecord } from './docker/cluster-record.ts';
import { INNER_DATA_DIR } from './docker/container-spec.ts';
import { dockerBackend } from './docker/docker-backend.ts';
import { resetHostPaths } from './docker/host-path-reset.ts';
import { localBackend } from './local/local-backend.ts';

/** The backend of the context's data directory. @throws UsageError if the directory is another user's */
export async function openBackend(context: CommandContext): Promise<Backend> {
  const { dataDir, line } = context;
  await access(`${dataDir}/.`, constants.X_OK).catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EACCES') return;
    await refuseOtherUser(dataDir);
    throw error;
  });
  if (hasRecord(dataDir) || valueOf(line, 'runtime') === 'docker') return await dockerBackend(context);
  const nodes = await readComposeNodes(dataDir);
  if (nodes !== undefined) return composeBackend(nodes, context);
  const local = localBackend(context);
  if (launcherSettings(context.env) === undefined || dataDir !== INNER_DATA_DIR) return local;
  return {
    ...local,
    async reset(request) {
      await local.reset(request);
      await resetHostPaths(request, context);
    },
  };
}
