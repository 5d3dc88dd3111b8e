/** Asks the installed components about a configuration before it is saved or takes effect. */
import { existsSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { silentLogger, UsageError } from '@naru/component';
import { BULK_TIMEOUT_MS, runProgram, type ProgramError } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { componentCommand, componentEnvironment } from '../host/processes/component-command.ts';
import { reconfigure } from '../machine/describe-machine.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { settingName } from '../spec/extra-config.ts';
import { parseExtraConfig, type ProcessSpec } from '../spec/process-spec.ts';
import { lastErrorIn, logFileOf, prepareLogs } from '../state/log-files.ts';
import { hasLog } from '../store/member-launch.ts';
import { ManagedProcess } from './processes/managed-process.ts';
import { STOP_GRACE_MS } from './processes/process-handle.ts';

const USAGE_ERROR = 2;
const NAMED_KEYS_MAX = 3;
/** The settings that decide which stored objects the API server finds and can decrypt. */
const STORAGE_SETTING = /^apiserver\.(?:encryption-provider-config|etcd-prefix|etcd-servers)=/u;

type Runner = Pick<CommandContext, 'dataDir' | 'env' | 'print'>;

/** Runs a component to its end. @returns its output @throws UsageError if it rejects its arguments, or RefusedError */
async function run({ dataDir, env }: Runner, [program = '', ...args]: readonly string[]): Promise<string> {
  const options = { cwd: dataDir, env: componentEnvironment(env), timeoutMs: BULK_TIMEOUT_MS };
  try {
    return (await runProgram(program, args, options)).stdout;
  } catch (cause) {
    const { code, reason, output, message } = cause as ProgramError;
    if (code === USAGE_ERROR) throw new UsageError(reason, { cause });
    throw new RefusedError(lastErrorIn(output.stdout + output.stderr) ?? message, { cause });
  }
}

/**
 * Checks the flags of the components that `settings` configure, and the API server's configuration files too.
 * @throws UsageError with the component's message
 */
export async function checkComponentFlags(
  processes: readonly ProcessSpec[],
  settings: readonly string[],
  runner: Runner,
): Promise<void> {
  if (settings.length === 0) return;
  const command = await componentCommand(runner.print);
  const byRole = Map.groupBy(settings, (each) => parseExtraConfig(each)?.role);
  const check = async ({ role, package: component, args }: ProcessSpec): Promise<void> => {
    const chosen = new Set(byRole.get(role)?.map((each) => `--${each.slice(role.length + 1)}`));
    // A new supervisor creates the certificates that the data directory lacks.
    const isPending = (arg: string, value = arg.slice(arg.indexOf('=') + 1)): boolean =>
      !chosen.has(arg) && isAbsolute(value) && !existsSync(value);
    const checked =
      role === 'apiserver' ? [...args.filter((each) => !isPending(each)), '--check-config'] : [...args, '--help'];
    await run(runner, [...command(component), ...checked]);
  };
  const specs = [...byRole.keys()].flatMap((role) => processes.findLast((each) => each.role === role) ?? []);
  await Promise.all(specs.map(check));
}

/** Starts the local store members that have data, until the result is disposed. */
async function startMembers({ processes }: ControlPlane, { dataDir, env, print }: Runner): Promise<AsyncDisposable> {
  await prepareLogs(dataDir, []);
  const command = await componentCommand(print);
  const members = new AsyncDisposableStack();
  for (const spec of processes.filter((each) => each.role === 'kv' && hasLog(each))) {
    const member = new ManagedProcess({
      spec,
      command: command(spec.package),
      env: componentEnvironment(env),
      cwd: dataDir,
      logFile: logFileOf(dataDir, spec.name),
      logger: silentLogger(),
      onChange: () => undefined,
    });
    member.start();
    members.defer(async () => await member.stop(STOP_GRACE_MS));
  }
  return members;
}

type ListKeys = () => Promise<ReadonlySet<string>>;

/** The keys that only `listOld` finds. Other machines may be writing, so a key must exist both before and after `listNew`. */
export async function lostKeys(listOld: ListKeys, listNew: ListKeys): Promise<readonly string[]> {
  const missing = (await listOld()).difference(await listNew());
  return missing.size === 0 ? [] : [...missing.intersection(await listOld())];
}

/**
 * Reads the store of a stopped cluster with the saved and with the new --extra-config, if they differ in how objects are stored.
 * @throws RefusedError if only the saved one can read some object
 */
export async function refuseUnreadableData(
  controlPlane: ControlPlane,
  saved: readonly string[],
  runner: Runner,
): Promise<void> {
  const { options, processes, etcd } = controlPlane;
  const ofStorage = (all: readonly string[] = []): Set<string> =>
    new Set(all.filter((each) => STORAGE_SETTING.test(each)));
  const changed = new Set(
    Array.from(ofStorage(saved).symmetricDifference(ofStorage(options.extraConfig)), settingName),
  );
  if (changed.size === 0 || (etcd === undefined && !processes.some((each) => each.role === 'kv' && hasLog(each))))
    return;
  const apiserver = (await componentCommand(runner.print))('apiserver');
  const readable = async (extraConfig: readonly string[] | undefined): Promise<ReadonlySet<string>> => {
    const spec = reconfigure(controlPlane, { extraConfig }).processes.find(({ role }) => role === 'apiserver');
    const args = [...apiserver, ...(spec?.args ?? []), '--list-readable-keys', '--log-level=fatal'];
    return new Set((await run(runner, args)).split('\n').filter((each) => each !== ''));
  };
  await using _members = await startMembers(controlPlane, runner);
  const what = `--extra-config: the change of ${[...changed].join(' and ')}`;
  const lost = await lostKeys(
    // The saved file may be gone. It then reads nothing.
    async () =>
      await readable(saved).catch((error: unknown) =>
        error instanceof UsageError ? new Set<string>() : Promise.reject(error as Error),
      ),
    async () => await readable(options.extraConfig),
  ).catch((cause: Error) => {
    throw new RefusedError(
      `${what} cannot be checked against the stored data (${cause.message}); --force skips the check`,
      { cause },
    );
  });
  if (lost.length === 0) return;
  const remedy = changed.has('apiserver.encryption-provider-config')
    ? 'List the new provider first and the old ones after it, rewrite the objects (`kubectl get secrets -A -o json | kubectl replace -f -`), and only then remove the old ones.'
    : 'Choose another --data-dir for a new cluster.';
  throw new RefusedError(
    `${what} would make ${lost.length} stored object${lost.length === 1 ? '' : 's'} unreadable, such as ${lost.slice(0, NAMED_KEYS_MAX).join(', ')}; nothing was changed.\n` +
      `${remedy} To give them up, add --force.`,
  );
}
