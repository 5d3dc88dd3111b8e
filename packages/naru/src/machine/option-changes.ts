/** Describes how a start changes the saved options, so that none is dropped without a message. Pure. */
import { createHash } from 'node:crypto';
import { settingName } from '../spec/extra-config.ts';
import type { JoinOptions } from '../spec/join-options.ts';
import { optionTable } from '../spec/options.ts';
import type { SavedOptions } from './saved-options.ts';

type Options = Partial<SavedOptions & JoinOptions>;
type Value = string | number | boolean | readonly string[] | undefined;

const seconds = (ms: number | undefined): Value => (ms === undefined ? undefined : `${ms / 1000}s`);
/** A file's contents are long, and may have credentials. */
const digest = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex').slice(0, 12)}`;

/** The options that a flag can change, by that flag. */
function byFlag(options: Options): ReadonlyMap<string, string> {
  const { etcd, registries = {}, backups, hostRuntime, extraConfig = [] } = options;
  const values: Readonly<Record<string, Value>> = {
    ...Object.fromEntries(
      optionTable.map(({ flag, option, type }) => [
        flag,
        type === 'duration' ? seconds(options[option] as number) : options[option],
      ]),
    ),
    notify: options.notifyUrl && '(hidden)',
    'etcd-servers': etcd?.servers,
    'etcd-cafile': etcd?.ca,
    'etcd-certfile': etcd?.cert,
    'etcd-keyfile': etcd?.key,
    'container-runtime-endpoint': hostRuntime?.socket,
    'cni-conf-dir': hostRuntime?.cniConfDir,
    'registry-mirror': registries.mirrors?.map(({ registry, url }) => `${registry}=${url}`),
    'insecure-registry': registries.insecure,
    'registry-ca': registries.cas?.map(({ registry, pem }) => `${registry}=${digest(pem)}`),
    'registry-credentials': registries.credentials?.map(({ registry }) => registry),
    'containerd-config': registries.containerdConfig && digest(registries.containerdConfig),
    'backup-interval': seconds(backups?.intervalMs),
    'backup-retention': backups?.retention,
    'backup-dir': backups?.dir,
    'backup-to': backups?.repository,
    'backup-credentials': backups?.credentials,
    'node-name': options.nodeName,
    'node-ip': options.nodeIp,
    'node-labels': options.labels,
    ...Object.fromEntries(
      Array.from(Map.groupBy(extraConfig, settingName), ([name, settings]) => [
        `extra-config ${name}`,
        settings.map((each) => each.slice(name.length + 1) || "''"),
      ]),
    ),
  };
  const texts = Object.entries(values).map(([flag, value]) => [flag, String(value ?? '')] as const);
  return new Map(texts.filter(([, text]) => text !== ''));
}

/** One line for each option that differs, such as `--nodes: 2 -> 3`. */
export function optionChanges(before: Options, after: Options): readonly string[] {
  const [old, now] = [byFlag(before), byFlag(after)];
  // Not even a digest of a password is shown, because it would allow guessing.
  const hasNewSecret: Readonly<Record<string, boolean>> = {
    'registry-credentials':
      JSON.stringify(before.registries?.credentials) !== JSON.stringify(after.registries?.credentials),
    notify: before.notifyUrl !== after.notifyUrl,
  };
  return [...new Set([...old.keys(), ...now.keys()])]
    .filter((flag) => old.get(flag) !== now.get(flag) || hasNewSecret[flag] === true)
    .map((flag) => `--${flag}: ${old.get(flag) ?? '(not set)'} -> ${now.get(flag) ?? '(not set)'}`);
}
