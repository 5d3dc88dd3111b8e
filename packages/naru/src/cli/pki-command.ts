import type { FlagTable } from '@naru/component';
import { certificateSubjects } from '../pki/pki-options.ts';
import { optionFlags } from '../spec/options.ts';
import { command, dataDirFlag } from './command.ts';

const pkiFlags = {
  ...dataDirFlag,
  server: { type: 'string', required: true, description: "URL of the API server in the components' kubeconfigs." },
  'admin-server': {
    type: 'string',
    description: 'URL of the API server in admin.kubeconfig. (default --server)',
  },
  hosts: {
    type: 'list',
    default: ['localhost', '127.0.0.1'],
    description: "Subject alternative names (DNS names and IP addresses) of the API server's certificate.",
  },
  kv: {
    type: 'integer',
    min: 1,
    max: 9,
    default: 3,
    description: 'Number of store members. Their hostnames are kv-1, kv-2 and so on.',
  },
  'node-addresses': { type: 'list', default: [], description: 'IP addresses of the nodes node-1, node-2 and so on.' },
  'certificate-validity-period': optionFlags['certificate-validity-period'],
  'keep-renewed': {
    type: 'boolean',
    default: false,
    description: 'Keep running, and renew each certificate when less than 40% of its validity period remains.',
  },
} as const satisfies FlagTable;

export const pkiCommand = command({
  summary: 'Generate certificates and kubeconfigs for manually started components',
  details: `The files are written to the data directory; existing valid ones are kept.
Clusters started by \`naru up\` or Docker Compose do not need this command.`,
  usage: 'naru pki [flags]',
  flags: pkiFlags,
  async run({ values, context: { dataDir, print }, backend }) {
    const options = {
      dir: dataDir,
      kubeconfigDir: dataDir,
      server: values.server,
      adminServer: values['admin-server'] ?? values.server,
      ...certificateSubjects({ hosts: values.hosts, kv: values.kv, nodeAddresses: values['node-addresses'] }),
      certificateValidityMs: values['certificate-validity-period'],
      print,
    };
    return await (await backend()).pki(options, { keepsRenewed: values['keep-renewed'] });
  },
});
