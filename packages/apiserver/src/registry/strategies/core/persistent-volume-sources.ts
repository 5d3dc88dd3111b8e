/** Validates the source of a PersistentVolume. Most sources follow the rules of the pod volume of the same name. */
import { fieldForbidden, fieldInvalid, fieldRequired, type FieldError, type PersistentVolume } from '@naru/api';
import {
  dnsLabel,
  dnsSubdomain,
  driverName,
  hostPathTypes,
  inTreeVolumeRules,
  noBacksteps,
  optionalOneOf,
  required,
  requiredDnsLabel,
  requires,
} from '@naru/api/rules';

type VolumeSpec = NonNullable<PersistentVolume['spec']>;
type Rule = (path: string, source: never) => FieldError[];

const csiSecrets = [
  'controllerPublishSecretRef',
  'controllerExpandSecretRef',
  'nodePublishSecretRef',
  'nodeExpandSecretRef',
] as const;

function hostDirectory(path: string, source: { readonly path?: string }): FieldError[] {
  return [...required(`${path}.path`, source.path), ...noBacksteps(`${path}.path`, source.path ?? '')];
}

/** A PersistentVolume has no namespace, so its references must name one. */
function secretOf(...fields: readonly string[]) {
  return (path: string, { secretRef }: { readonly secretRef?: object }): FieldError[] =>
    secretRef === undefined ? [] : requires(...fields)(`${path}.secretRef`, secretRef);
}

/** The rules that apply in addition to those of pod volumes. */
const ownRules: {
  readonly [Type in keyof VolumeSpec]?: (path: string, source: NonNullable<VolumeSpec[Type]>) => FieldError[];
} = {
  hostPath: (path, source) => [
    ...hostDirectory(path, source),
    ...optionalOneOf(`${path}.type`, source.type, hostPathTypes),
  ],
  local: hostDirectory,
  csi: (path, source) => [
    ...driverName(`${path}.driver`, source.driver),
    ...required(`${path}.volumeHandle`, source.volumeHandle),
    ...csiSecrets.flatMap((field) => {
      if (source[field] === undefined) return [];
      const [at, { name, namespace }] = [`${path}.${field}`, source[field]];
      return [
        ...(name === undefined ? [fieldRequired(`${at}.name`)] : dnsSubdomain(`${at}.name`, name)),
        ...requiredDnsLabel(`${at}.namespace`, namespace),
      ];
    }),
  ],
  azureFile: (path, { secretNamespace }) => (secretNamespace === '' ? [fieldRequired(`${path}.secretNamespace`)] : []),
  glusterfs(path, { endpointsNamespace: namespace }) {
    const at = `${path}.endpointsNamespace`;
    if (namespace === '')
      return [fieldInvalid(at, '', 'if the endpointnamespace is set, it must be a valid namespace name')];
    return namespace === undefined ? [] : dnsLabel(at, namespace);
  },
  cinder: secretOf('namespace'),
  iscsi: secretOf('name'),
  storageos: secretOf('namespace'),
};

const ruleTables: readonly Readonly<Record<string, Rule | undefined>>[] = [inTreeVolumeRules, ownRules];

/** The fields of a spec that are volume sources. */
export function sourcesOf(spec: object): string[] {
  return Object.keys(spec).filter((field) => ruleTables.some((rules) => Object.hasOwn(rules, field)));
}

/** Sources beside which upstream also accepts `flexVolume`, because it checks them first and does not count them for it. */
const checkedBeforeFlexVolume: ReadonlySet<string> = new Set([
  'awsElasticBlockStore',
  'cephfs',
  'cinder',
  'fc',
  'flocker',
  'gcePersistentDisk',
  'glusterfs',
  'hostPath',
  'iscsi',
  'nfs',
  'quobyte',
  'rbd',
]);

/** Requires exactly one source. As upstream, further sources are refused without being validated. */
export function validateSource(path: string, spec: object): FieldError[] {
  const { flexVolume, ...rest } = spec as { readonly flexVolume?: unknown };
  if (flexVolume !== undefined && sourcesOf(rest).some((each) => checkedBeforeFlexVolume.has(each)))
    return [...validateSource(path, rest), ...validateSource(path, { flexVolume })];
  const [type, ...others] = sourcesOf(spec);
  if (type === undefined) return [fieldRequired(path, 'must specify a volume type')];
  // The field's name determines the type of its source.
  const source = (spec as Readonly<Record<string, unknown>>)[type] as never;
  return [
    ...ruleTables.flatMap((rules) => rules[type]?.(`${path}.${type}`, source) ?? []),
    ...others.map((other) => fieldForbidden(`${path}.${other}`, 'may not specify more than 1 volume type')),
  ];
}
