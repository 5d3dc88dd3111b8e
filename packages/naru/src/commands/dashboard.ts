import { readFile } from 'node:fs/promises';
import { DASHBOARD_FILE } from '../backends/compose/service-files.ts';
import { NotRunningError } from '../base/errors.ts';
import { dashboardLine } from '../daemon/dashboard/host-dashboard.ts';
import { findComposeCluster } from '../state/find-cluster.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { dataDirFlag, parseWords, type Command } from './command.ts';

export const dashboardCommand: Command = {
  summary: "Print the dashboard's URL",
  details: 'The URL contains a secret token, which changes each time the cluster starts.',
  usage: 'naru dashboard [flags]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    const url =
      (await findComposeCluster(dataDir)) === undefined
        ? (await new ControlClient(dataDir).status()).dashboardUrl
        : await readFile(DASHBOARD_FILE, 'utf8').catch(() => undefined);
    if (url === undefined)
      throw new NotRunningError(
        'no dashboard is running: it starts on the control-plane host once the cluster is ready',
      );
    context.print(dashboardLine(url));
    return 0;
  },
};
