/** User-facing messages, with repair commands, for a degraded or failed store. Pure. */
import { commandLine, type CommandContext } from '../base/terminal.ts';
import type { ControlPlane } from '../machine/machine.ts';
import type { StoreStatus } from './store-status.ts';

/** The repair commands for one kind of cluster (`naru up` or Compose), as the user types them. */
export interface StoreCommands {
  readonly replace: (names: readonly string[]) => string;
  readonly logs: (name: string) => string;
  /** Rebuilds the store from the remaining members. */
  readonly recover: string;
  readonly restore: string;
}

export const composeCommands: StoreCommands = {
  replace: (names) => `docker compose exec naru naru member replace ${names.join(' ')}`,
  logs: (name) => `docker compose logs ${name}`,
  recover:
    'docker compose down && (umask 077; docker compose run --rm -T backup > cluster.db) && docker compose run --rm -T restore < cluster.db',
  restore: 'docker compose down && docker compose run --rm -T restore < BACKUP',
};

/** @param commandLine turns `status` into `naru status` with the data directory */
export function machineCommands(commandLine: (command: string) => string): StoreCommands {
  return {
    replace: (names) => commandLine(`member replace ${names.join(' ')}`),
    logs: (name) => commandLine(`logs ${name}`),
    recover: `${commandLine('backup cluster.db')} && ${commandLine('restore cluster.db')}`,
    restore: commandLine('restore BACKUP'),
  };
}

export function listNames(names: readonly string[]): string {
  const [last = '', ...others] = names.toReversed();
  return others.length === 0 ? last : `${others.toReversed().join(', ')} and ${last}`;
}

const areAll = (names: readonly string[], what: string): string =>
  `${listNames(names)} ${names.length === 1 ? 'is' : 'are'} ${what}`;

/** Of the `missing` members, the `silent` ones are known only not to have answered in time, so no repair is suggested for them. */
export function describeDegraded(
  missing: readonly string[],
  total: number,
  commands: StoreCommands,
  silent: readonly string[] = [],
): string {
  const [first = ''] = missing;
  const down = missing.filter((name) => !silent.includes(name));
  const states = [
    down.length > 0 ? areAll(down, 'down') : [],
    silent.length > 0 ? areAll(silent, 'not responding') : [],
  ];
  return [
    `degraded: ${total - missing.length} of ${total} store members are up; ${states.flat().join('; ')}.`,
    `  To see why: ${commands.logs(first)}`,
    ...(down.length > 0 ? [`  If the data is lost or damaged: ${commands.replace(down)}`] : []),
  ].join('\n');
}

/** The message for when a quorum depends on members that have not answered in time. */
export function describeSilence(silent: readonly string[], { logs }: StoreCommands): string {
  return `The store's state is unknown: ${areAll(silent, 'not responding')}. A member may be busy, paused or unreachable.\n  To see why: ${logs(silent[0] ?? '')}`;
}

/** The message for when so many members have lost their data that there is no quorum. */
export function describeLostQuorum(empty: readonly string[], total: number, commands: StoreCommands): string {
  const lost = `${listNames(empty)} ${empty.length === 1 ? 'has' : 'have'} no data`;
  return empty.length < total
    ? `${lost}, so the store has no quorum. To rebuild it from the remaining data:\n  ${commands.recover}`
    : `${lost}, but this cluster has run before. If the store's disk is not mounted, mount it. Otherwise restore a backup:\n  ${commands.restore}`;
}

/** The message for when so many members are down that there is no quorum. */
export function describeFailedQuorum({ logs, recover }: StoreCommands): string {
  return `The store has no quorum.\n  To see why: ${logs('NAME')}\n  If data is damaged, rebuild the store from the remaining members: ${recover}`;
}

/** Undefined if no member has the CORRUPT alarm. */
export function describeCorruption(
  statuses: readonly StoreStatus[],
  total: number,
  commands: StoreCommands,
): string | undefined {
  const names = statuses.filter(({ alarms }) => alarms.includes('CORRUPT')).map(({ member }) => member);
  if (names.length === 0) return undefined;
  const remedy = 2 * names.length < total ? commands.replace(names) : 'restore a backup';
  return `the store rejects writes because the CORRUPT alarm is raised for ${listNames(names)}. To clear it:\n  ${remedy}`;
}

/** Undefined if no member has the NOSPACE alarm. */
export function describeFullStore(statuses: readonly StoreStatus[], { logs }: StoreCommands): string | undefined {
  const full = statuses.find(({ alarms }) => alarms.includes('NOSPACE'));
  if (full === undefined) return undefined;
  return `the store accepts only deletes, because it has reached its quota or its disk is nearly full. Delete large objects, or free disk space.\n  To see which limit: ${logs(full.member)}`;
}

/** The store repair commands to suggest to the user, in their `naru` or Docker Compose form. */
export function storeCommands({ place, options }: ControlPlane, context: CommandContext): StoreCommands {
  if (place.isUnsupervised) return composeCommands;
  const local = machineCommands((each) => commandLine(each, context));
  const logs = (name: string): string => {
    const machine = options.machines?.others.find(({ members }) => members.some((each) => each.name === name));
    return machine === undefined ? local.logs(name) : `naru logs ${name}, on ${machine.name} (${machine.address})`;
  };
  return { ...local, logs };
}
