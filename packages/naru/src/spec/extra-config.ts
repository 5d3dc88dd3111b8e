/** The values of --extra-config: `COMPONENT.FLAG=VALUE` sets a component's flag, and `COMPONENT.FLAG-` removes a saved one. Pure. */
import { invalidArgument, type Flag, type FlagTable } from '@naru/component';
import { configurable, parseExtraConfig } from './process-spec.ts';

const NAME = String.raw`(?:${configurable.join('|')})\.[a-z][a-z\d-]*`;
// Safe regex: NAME has one loop, and it is anchored.
const REMOVAL = new RegExp(`^${NAME}-$`, 'u');
/** Other commas belong to the value, as in `kubelet.node-labels=a=b,example.com/c=d`. */
// Safe regex: a match starts only at the first of a run of commas, and NAME has none.
const separator = new RegExp(String.raw`(?<!,),+(?=${NAME}(?:=|-(?:,|$))|$)`, 'u');

export const extraConfigFlag = {
  'extra-config': {
    type: 'list',
    separator,
    description:
      'Component flags as COMPONENT.FLAG=VALUE, for example controller-manager.node-monitor-grace-period=20s. A value may contain commas. They are merged with the saved ones: COMPONENT.FLAG- removes one, and an empty value all.',
  },
} as const satisfies FlagTable;

/** The settings of a command line, with '' for an empty value. @throws UsageError */
export function givenExtraConfig(flags: readonly Flag[]): readonly string[] | undefined {
  const texts = flags.filter(({ name }) => name === 'extra-config').map(({ value }) => value);
  if (texts.length === 0) return undefined;
  const settings = texts.flatMap((text) =>
    /^,*$/u.test(text) ? [''] : text.split(separator).filter((each) => each !== ''),
  );
  const invalid = settings.find((each) => each !== '' && !REMOVAL.test(each) && parseExtraConfig(each) === undefined);
  if (invalid !== undefined)
    throw invalidArgument('extra-config', invalid, 'must be COMPONENT.FLAG=VALUE, or COMPONENT.FLAG- to remove it');
  const query = settings.find((each) => /^(?:h|help|version)$/u.test(parseExtraConfig(each)?.flag ?? ''));
  if (query !== undefined) throw invalidArgument('extra-config', query, 'the component would exit instead of running');
  return settings;
}

/** `COMPONENT.FLAG`. */
export const settingName = (setting: string): string => setting.replace(/=.*|-$/su, '');

/** The given settings replace all saved ones of the same flag, so a list flag is always given whole. */
export function mergeExtraConfig(
  saved: readonly string[] | undefined,
  given: readonly string[] | undefined,
): readonly string[] | undefined {
  if (given === undefined) return saved;
  const names = new Set(given.map(settingName));
  const kept = names.has('') ? [] : (saved ?? []).filter((each) => !names.has(settingName(each)));
  return [...kept, ...given.filter((each) => each.includes('='))];
}

/** Matches `COMPONENT.FLAG=VALUE` for the components' flags that take a path. */
const PATH_FLAG =
  /^[a-z-]+\.(?!runtime-config=)([a-z\d-]*(?:file|-path|-dir|config|-conf|-certificate|-certificate-authority|-key))=(.*)$/su;

/** Parses a value of --extra-config that names a file or directory; undefined for any other. */
export function parsePathSetting(setting: string): { readonly flag: string; readonly path: string } | undefined {
  const [, flag, path = ''] = PATH_FLAG.exec(setting) ?? [];
  return flag === undefined || path === '' || path === '-' ? undefined : { flag, path };
}

/** The flags that name a directory, or a file that the component writes or the host provides. */
const NOT_CONFIGURATION = /-dir$|^(?:audit-log-path|log-file|cni-config-file|network-policy-state-file|resolv-conf)$/u;

/** Like `parsePathSetting`, but only for a file that configures the component. */
export function parseConfigurationSetting(setting: string): ReturnType<typeof parsePathSetting> {
  const parsed = parsePathSetting(setting);
  return parsed === undefined || NOT_CONFIGURATION.test(parsed.flag) ? undefined : parsed;
}

export const ENCRYPTION_FLAG = 'encryption-provider-config';

/** Whether a setting is for a component of the control plane, rather than for a node's. A joining machine copies those. */
export const isForControlPlane = (setting: string): boolean => !/^(?:kubelet|kube-proxy)\./u.test(setting);

/** The flags for a machine's own addresses, certificates and logging. */
const PER_MACHINE = /address(?:es)?$|-urls$|^(?:v|log-.*|tls-(?:cert|private-key)-file|etcd-(?:cert|key)file)$/u;

/** Whether a setting must be the same on all control-plane machines. Encryption has a rule of its own. */
export function mustAgree(setting: string): boolean {
  const flag = settingName(setting).replace(/^[^.]*\./u, '');
  return (
    isForControlPlane(setting) && flag !== ENCRYPTION_FLAG && !PER_MACHINE.test(flag) && !NOT_CONFIGURATION.test(flag)
  );
}
