/** The name and the text of the systemd unit of a data directory. Pure. */
import { createHash } from 'node:crypto';
import { basename, join } from 'node:path';
import { UsageError } from '@naru/component';
import { SERVER_DATA_DIR } from '../../base/default-data-dir.ts';
import { MUST_NOT_SERVE_EXIT } from '../../base/errors.ts';
import { files, type DataDirKind } from '../../spec/data-dir-layout.ts';
import { mallocSettings } from '../processes/component-command.ts';

/** The systemd instance that runs a unit: the host's, or the current user's. */
export type Scope = 'system' | 'user';

/** The settings that `naru service install` records in the unit. They are kept when another version rewrites it. */
export interface UnitSettings {
  readonly dataDir: string;
  /** The supervisor's PATH. */
  readonly path: string;
}

export interface UnitOptions extends UnitSettings {
  /** `dataDir` with its symbolic links resolved, which systemd does not do to find mounts. */
  readonly realDataDir: string;
  /** The paths of the directory for volumes on another disk, with and without its symbolic links. */
  readonly volumeDirs: readonly string[];
  readonly kind: DataDirKind;
  readonly scope: Scope;
  /** The absolute paths of Node and of the CLI's entry file. */
  readonly node: string;
  readonly entry: string;
}

const NAME_PART_MAX = 32;
const HEADER = '# Managed by naru: ';
/** Pods get up to 120 s of it; see `followStopLimits`. */
const STOP_TIMEOUT_SECONDS = 150;

/**
 * systemd stops units in the reverse of their start order, so these also stay up until the pods have terminated. A unit that is
 * not installed or not enabled is ignored.
 */
const startedBefore = [
  'network-online.target nss-lookup.target time-sync.target remote-fs.target dbus.service firewalld.service',
  'containerd.service crio.service docker.service cri-docker.service',
] as const;

export function unitName(dataDir: string): string {
  if (dataDir === SERVER_DATA_DIR) return 'naru.service';
  const words = basename(dataDir).slice(0, NAME_PART_MAX).match(/\w+/gu) ?? [];
  const hash = createHash('sha256').update(dataDir).digest('hex').slice(0, 8);
  return `${['naru', ...words.filter((each) => each !== 'naru'), hash].join('-')}.service`;
}

/** Escapes specifiers. @throws UsageError if the text has a control character */
function literal(text: string): string {
  if (/\p{Cc}/u.test(text))
    throw new UsageError(`a systemd unit cannot name ${JSON.stringify(text)}, which contains a control character`);
  return text.replaceAll('%', '%%');
}

/** One item of a list, quoted as in systemd.syntax(7) if necessary. */
function word(text: string): string {
  return /^[\w/.,:=@+-]+$/u.test(text) ? text : `"${literal(text).replaceAll(/["\\]/gu, '\\$&')}"`;
}

/** systemd expands variables in the arguments, but not in the program's path. */
function commandLine(program: string, args: readonly string[]): string {
  if (/["'\\]/u.test(program))
    throw new UsageError(`systemd cannot run ${program}, because its path contains a quote or a backslash`);
  return [program, ...args.map((each) => each.replaceAll('$', '$$$$'))].map(word).join(' ');
}

/** The names that the mount units of a directory and its ancestors would have, escaped as in systemd.unit(5). */
function mountUnitsOf(dir: string): readonly string[] {
  const hex = (text: string): string => Buffer.from(text).toString('hex').replaceAll(/../gu, '\\x$&');
  const parts = dir
    .split('/')
    .filter((each) => each !== '')
    .map((each) => each.replaceAll(/[^\w:.]/gu, hex));
  return parts.map((_, i) => `${parts.slice(0, i + 1).join('-')}.mount`.replace(/^\./u, hex));
}

/**
 * Waits for the volumes' disk, but also starts without it, so that the other pods run. RequiresMountsFor would not, and
 * WantsMountsFor needs systemd 256.
 */
function wantsMountsFor(dirs: readonly string[]): readonly string[] {
  const units = [...new Set(dirs.flatMap(mountUnitsOf))].join(' ');
  return units === '' ? [] : [`Wants=${units}`, `After=${units}`];
}

/** @throws UsageError if a path cannot be written in a unit */
export function unitText({ dataDir, realDataDir, volumeDirs, path, kind, scope, node, entry }: UnitOptions): string {
  const isCluster = kind === 'cluster';
  const start = [...(isCluster ? ['up', '--existing'] : ['join']), '--adopt', '--timeout=0', `--data-dir=${dataDir}`];
  const ofSystem = (...lines: readonly string[]): readonly string[] => (scope === 'system' ? lines : []);
  return [
    `${HEADER}${JSON.stringify({ dataDir, path } satisfies UnitSettings)}`,
    '# naru rewrites this file. To change a setting, use `systemctl edit`; to take the file over, delete the first line.',
    '',
    '[Unit]',
    `Description=naru ${isCluster ? 'cluster' : 'node'} (${literal(dataDir)})`,
    ...ofSystem(
      'Wants=network-online.target',
      ...startedBefore.map((each) => `After=${each}`),
      `RequiresMountsFor=${[...new Set([dataDir, realDataDir, node, entry])].map(word).join(' ')}`,
      ...wantsMountsFor(volumeDirs),
    ),
    `ConditionPathExists=${literal(join(dataDir, isCluster ? files.cluster : files.joinedNode))}`,
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    'Type=notify',
    '# The notification comes from systemd-notify, a child process.',
    'NotifyAccess=all',
    `ExecStart=${commandLine(node, [entry, ...start])}`,
    `Environment=${word(`PATH=${path}`)}`,
    ...Object.entries(mallocSettings).map(([name, value]) => `Environment=${name}=${value}`),
    '# Other machines of the cluster may boot much later.',
    'TimeoutStartSec=infinity',
    'Restart=on-failure',
    'RestartSec=5',
    '# The machine has been removed from its control plane, or its store is superseded.',
    `RestartPreventExitStatus=${MUST_NOT_SERVE_EXIT}`,
    '# The supervisor stops the pods and its processes in order. If it crashes, they keep running.',
    'KillMode=process',
    '# Change both values together.',
    `TimeoutStopSec=${STOP_TIMEOUT_SECONDS}`,
    `Environment=NARU_STOP_TIMEOUT=${STOP_TIMEOUT_SECONDS}`,
    'SyslogIdentifier=naru',
    'Delegate=yes',
    'TasksMax=infinity',
    ...ofSystem('LimitNOFILE=1048576'),
    '',
    '[Install]',
    `WantedBy=${scope === 'system' ? 'multi-user' : 'default'}.target`,
    '',
  ].join('\n');
}

/** The settings of a unit that naru manages; undefined for any other text. */
export function settingsOf(text: string): UnitSettings | undefined {
  const [first = ''] = text.split('\n', 1);
  if (!first.startsWith(HEADER)) return undefined;
  try {
    const { dataDir, path } = JSON.parse(first.slice(HEADER.length)) as Record<string, unknown>;
    return typeof dataDir === 'string' && typeof path === 'string' ? { dataDir, path } : undefined;
  } catch {
    return undefined;
  }
}

/** Whether a unit, as a user would write it, runs `naru up` or `naru join` on this data directory. */
export function startsDataDir(text: string, dataDir: string): boolean {
  const ends = ['', '/'].flatMap((slash) => [' ', '"', "'"].map((end) => `${dataDir}${slash}${end}`));
  const forms = ['=', ' ', '"', "'"].flatMap((before) => ends.map((each) => `${before}${each}`));
  return text
    .replaceAll('\\\n', ' ')
    .replaceAll('%%', '%')
    .split('\n')
    .some(
      (line) => /^\s*ExecStart\s*=.*\s(?:up|join)\s/u.test(line) && forms.some((each) => `${line} `.includes(each)),
    );
}
