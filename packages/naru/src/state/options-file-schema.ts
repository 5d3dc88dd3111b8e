/**
 * Schemas of cluster.json, node.json, machines.json, agreement.json, docker.json and ownership.json. Unknown fields are ignored, so that files from later releases stay
 * readable.
 */
import { jsonSchema, type Schema } from '@naru/component/configuration';
import { cniModes, containerRuntimes, optionTable, type ChosenOptions, type RowOptions } from '../spec/options.ts';

const { array, boolean, enumOf, integer, named, nonEmptyString, number, object, string, strings } = jsonSchema;

const registries = object(
  {
    mirrors: array(object({ registry: nonEmptyString, url: nonEmptyString }, { required: ['registry', 'url'] })),
    insecure: strings,
    cas: array(object({ registry: nonEmptyString, pem: nonEmptyString }, { required: ['registry', 'pem'] })),
    credentials: array(
      object(
        { registry: nonEmptyString, username: string, password: string, identityToken: string },
        { required: ['registry', 'username', 'password', 'identityToken'] },
      ),
    ),
    containerdConfig: string,
  },
  { additionalProperties: true },
);

const hostRuntime = object(
  { socket: nonEmptyString, cniConfDir: nonEmptyString, name: string },
  { required: ['socket', 'cniConfDir', 'name'], additionalProperties: true },
);

const ranges = { podCidr: string, serviceCidr: string, loadBalancerCidr: string, nodeCidr: string };

const savedTypes = { string, list: string, integer: integer(), duration: number, boolean };

const rowSchemas = Object.fromEntries(
  optionTable.map(({ option, type, values }) => [option, values ? enumOf(values) : savedTypes[type]]),
) as { readonly [K in keyof RowOptions]-?: Schema<NonNullable<ChosenOptions[K]>> };

export const clusterFileSchema = named(
  'cluster-file',
  object(
    {
      ...rowSchemas,
      dataDir: nonEmptyString,
      portBase: integer({ minimum: 0, maximum: 65_535 }),
      kv: integer({ minimum: 1 }),
      etcd: object(
        { servers: strings, ca: nonEmptyString, cert: nonEmptyString, key: nonEmptyString },
        { required: ['servers'], additionalProperties: true },
      ),
      apiservers: integer({ minimum: 0 }),
      nodes: integer({ minimum: 0 }),
      runtime: enumOf(containerRuntimes),
      listenIpv6: string,
      joinable: boolean,
      registries,
      rootless: object(
        { cgroups: enumOf(['systemd', 'current', 'none'] as const) },
        { required: ['cgroups'], additionalProperties: true },
      ),
      hostRuntime,
      backups: object(
        {
          intervalMs: integer({ minimum: 0 }),
          retention: integer({ minimum: 1 }),
          dir: nonEmptyString,
          repository: nonEmptyString,
          credentials: nonEmptyString,
        },
        { additionalProperties: true },
      ),
      machine: object(
        { name: nonEmptyString, address: nonEmptyString, labels: strings, nodeGateway: nonEmptyString },
        { required: ['name', 'address', 'labels'], additionalProperties: true },
      ),
      extraConfig: strings,
    },
    { required: ['portBase', 'kv', 'runtime'], additionalProperties: true },
  ),
);

const network = object(
  { ...ranges, dnsServiceIp: string, cni: enumOf(cniModes) },
  { required: ['podCidr', 'serviceCidr', 'loadBalancerCidr', 'dnsServiceIp'], additionalProperties: true },
);

export const nodeFileSchema = named(
  'node-file',
  object(
    {
      ...rowSchemas,
      dataDir: nonEmptyString,
      server: nonEmptyString,
      nodeName: nonEmptyString,
      nodeIp: nonEmptyString,
      nodeIpv6: nonEmptyString,
      findsIp: boolean,
      labels: strings,
      extraConfig: strings,
      registries,
      hostRuntime,
      network,
    },
    { required: ['server', 'nodeName', 'nodeIp', 'labels', 'network'], additionalProperties: true },
  ),
);

const machine = object(
  {
    name: nonEmptyString,
    address: nonEmptyString,
    server: nonEmptyString,
    members: array(
      object(
        { name: nonEmptyString, port: integer({ minimum: 0, maximum: 65_534 }) },
        { required: ['name', 'port'], additionalProperties: true },
      ),
    ),
  },
  { required: ['name', 'address', 'server', 'members'], additionalProperties: true },
);

export const machinesFileSchema = named(
  'machines-file',
  object(
    { dataDir: nonEmptyString, self: machine, others: array(machine) },
    { required: ['self', 'others'], additionalProperties: true },
  ),
);

/** An object whose fields are all required. */
const record = <P extends Parameters<typeof object>[0]>(properties: P) =>
  object<P, keyof P & string>(properties, { required: Object.keys(properties), additionalProperties: true });

const encryptionKeys = array(record({ resource: string, keys: strings }));
const marks = {
  store: record({ id: { ...string, pattern: '^([0-9a-f]{1,16}|etcd)$' }, revision: number }),
  list: record({ version: number, addresses: strings }),
};
const report = object(
  { ...marks, settings: array(record({ name: string, fingerprint: string })), encryption: array(encryptionKeys) },
  { additionalProperties: true },
);

export const machineReportSchema = named('machine-report', report);

export const agreementFileSchema = named(
  'agreement-file',
  object(
    {
      ...marks,
      served: array(record({ name: string, keys: encryptionKeys })),
      voters: strings,
      peers: array(record({ address: string, report })),
      former: record({ untilMs: number, machines: array(machine) }),
    },
    { additionalProperties: true },
  ),
);

export const nodeRemovalsFileSchema = named(
  'node-removals-file',
  record({
    nodes: array(
      object(
        { name: nonEmptyString, address: string, droppedAtMs: number, failure: string, replacement: nonEmptyString },
        { required: ['name', 'address', 'droppedAtMs'], additionalProperties: true },
      ),
    ),
  }),
);

export const notificationsFileSchema = named(
  'notifications-file',
  object(
    {
      url: string,
      open: array(record({ level: enumOf(['fault', 'warning']), id: string, headline: string })),
      unsent: strings,
      failure: string,
    },
    { required: ['url', 'open', 'unsent'], additionalProperties: true },
  ),
);

export const dockerFileSchema = named(
  'docker-file',
  object(
    {
      name: nonEmptyString,
      dataDir: nonEmptyString,
      options: object(
        {
          portBase: integer({ minimum: 0, maximum: 65_535 }),
          nodePorts: string,
          egress: boolean,
          listen: string,
          ...ranges,
        },
        { required: ['portBase', 'nodePorts', 'egress'], additionalProperties: true },
      ),
    },
    { required: ['name', 'dataDir'], additionalProperties: true },
  ),
);

export const ownershipFileSchema = named(
  'ownership-file',
  object(
    { kind: enumOf(['cluster', 'joined-node'] as const), preexisting: strings },
    { required: ['kind', 'preexisting'], additionalProperties: true },
  ),
);
