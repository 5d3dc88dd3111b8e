import { resolve } from 'node:path';
import { createLogger, parseFlags, type FlagTable } from '@naru/component';
import { certificateSubjects } from '../pki/certificate-subjects.ts';
import { dataDirFlag, validityFlag, type Command } from './command.ts';

const pkiFlags = {
  ...dataDirFlag,
  server: { type: 'string', required: true, description: "URL of the API server in the components' kubeconfigs." },
  'admin-server': {
    type: 'string',
    description: "URL of the API server in the admin's kubeconfig (default --server).",
  },
  hosts: {
    type: 'list',
    default: ['localhost', '127.0.0.1'],
    description: "Names and addresses of the API server's certificate.",
  },
  kv: { type: 'integer', min: 1, max: 9, default: 3, description: 'Members of the store; member I is the host kv-I.' },
  'node-addresses': { type: 'list', default: [], description: 'Address of each node; node I is called node-I.' },
  ...validityFlag,
  'keep-renewed': {
    type: 'boolean',
    default: false,
    description: 'Go on, and renew certificates before a third of their life is left.',
  },
} as const satisfies FlagTable;

export const pkiCommand: Command = {
  summary: 'make the certificates and kubeconfigs of a cluster that is started by other means',
  usage: 'naru pki [flags]',
  flags: pkiFlags,
  async run(context) {
    const values = parseFlags(pkiFlags, context.argv);
    const dir = resolve(context.cwd, values['data-dir']);
    const { ensureClusterPki, keepRenewed } = await import('../pki/cluster-pki.ts');
    const options = {
      dir,
      kubeconfigDir: dir,
      server: values.server,
      adminServer: values['admin-server'] ?? values.server,
      ...certificateSubjects({ hosts: values.hosts, kv: values.kv, nodeAddresses: values['node-addresses'] }),
      certificateValidityMs: values['certificate-validity-period'],
      print: context.print,
    };
    await ensureClusterPki(options);
    const { firstEnd } = await import('../pki/certificate-ends.ts');
    context.print(`certificates and kubeconfigs are in ${dir}; the first ends on ${await firstEnd(dir, dir)}`);
    if (values['keep-renewed'])
      await keepRenewed(options, { logger: createLogger({ name: 'naru', level: 'warn' }), signal: context.signal });
    return 0;
  },
};
