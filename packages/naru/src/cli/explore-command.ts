import { existsSync, statSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { HOLLOW_NODES_MAX, isDns1123Label } from '@naru/api';
import {
  invalidArgument,
  parseDuration,
  splitCommandLine,
  UsageError,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { messageOf } from '@naru/component/message-of';
import {
  checkFault,
  exitStatusOf,
  faultTypes,
  jsonReport,
  junitReport,
  KUSTOMIZATION_FILES,
  OUTSIDE_SERVICE_SYNTAX,
  parseOutsideService,
  runSuite,
  splitWords,
  whyNotRunnable,
  type Settings,
  type SuiteOptions,
} from '@naru/explorer/command';
import type { Fault, FaultType } from '@naru/testing';
import { invocation } from '../base/installation.ts';
import type { CommandContext } from '../base/terminal.ts';
import { startCluster } from '../library/start-cluster.ts';
import { command } from './command.ts';
import { decodeReplay, encodeReplay, replayWord } from './replay-words.ts';

const INTERRUPTED_EXIT = 130;
const DEFAULT_CHANGES = 2;
/** For a repeatable flag whose values may contain commas. No argument contains this character. */
const UNSPLIT = '\0';

const exploreFlags = {
  install: {
    type: 'list',
    separator: UNSPLIT,
    description: 'Manifests to apply first: a file, a directory, or - for stdin. Repeatable.',
  },
  namespace: {
    type: 'string',
    description:
      "The namespace of the tests, and of manifests that name none. (default the suite's for the tests, and default for manifests)",
  },
  deployment: {
    type: 'list',
    description:
      'The Deployments whose pods COMMAND stands in for, as NAME or NAMESPACE/NAME. (default all without a --command, if they run the same program)',
  },
  container: { type: 'string', description: "The operator's container in those Deployments, if they have several." },
  command: {
    type: 'list',
    separator: UNSPLIT,
    description:
      'The command of one Deployment, as DEPLOYMENT=COMMAND or DEPLOYMENT:CONTAINER=COMMAND. It is split into words as by a shell. Repeatable.',
  },
  'outside-service': {
    type: 'list',
    description:
      'A TCP server, such as a mock, that the command may reach from its own network: HOST:PORT, or ALIAS:PORT=HOST:PORT to reach it at another address. Repeatable.',
  },
  test: { type: 'list', separator: UNSPLIT, description: 'Run only the test with this name. Repeatable.' },
  config: {
    type: 'string',
    description: "Chainsaw's configuration file. (default the nearest .chainsaw.yaml)",
  },
  values: { type: 'list', description: "YAML files for Chainsaw's $values. A later file takes precedence." },
  'assert-timeout': {
    type: 'duration',
    min: 1,
    description: "Replaces the assert timeout of Chainsaw's configuration.",
  },
  changes: {
    type: 'integer',
    min: 0,
    description: `How many fields of each sample to increase, to switch and to remove. With 0, samples are not updated. (default ${DEFAULT_CHANGES})`,
  },
  faults: {
    type: 'list',
    suggestions: [...faultTypes, 'none'],
    description: `The types of fault to try: ${faultTypes.join(', ')}. With none, each test runs once. (default all)`,
  },
  target: { type: 'list', description: 'Try faults only at these objects: KIND, KIND/NAME or KIND/NAME/SUBRESOURCE.' },
  ignore: {
    type: 'list',
    description: 'Kinds, objects or fields not to compare: KIND or KIND/NAME, optionally followed by :PATH.',
  },
  budget: {
    type: 'list',
    description:
      'When to start no further trial: a duration for all tests, such as 10m, and trials=N or failures=N for each test. A test stops at 3 different failures unless failures=N is given. Merged faults are tried only with a duration or trials=N.',
  },
  shard: { type: 'string', description: "The part of each test's trials to run, such as 2/4." },
  seed: { type: 'integer', description: 'Shuffles equally promising trials. (default 0, which keeps their order)' },
  replay: {
    type: 'string',
    description:
      'Run only this trial, given as the JSON that a failure prints. Overrides --faults, --target, --shard, --seed and --parallel.',
  },
  patience: {
    type: 'duration',
    min: 1,
    description:
      "How long to wait for the operator's progress; must exceed its retry delays. If set, every trial also waits this long for late damage. (default 3s, or more if the operator is seen to pause)",
  },
  timeout: {
    type: 'duration',
    min: 1,
    description:
      "Limits the operator's start, and the wait for the cluster to settle after a step. (default 30s, or more if a step's timeouts need it)",
  },
  'allowed-exit-code': {
    type: 'list',
    description: 'Statuses with which the operator exits on purpose, to be started again. Any other exit is a failure.',
  },
  parallel: {
    type: 'integer',
    min: 1,
    max: 64,
    description: 'Number of clusters that run trials at once. Their operators must share no port or file. (default 1)',
  },
  nodes: { type: 'integer', min: 0, max: HOLLOW_NODES_MAX, default: 1, description: 'Number of hollow nodes.' },
  junit: { type: 'string', description: 'Write a JUnit XML report to this file.' },
  json: { type: 'string', description: 'Write a JSON report to this file.' },
  verbose: {
    type: 'boolean',
    default: false,
    description: "Print the output of the steps' commands, also if they succeed.",
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof exploreFlags>;
type FlagName = keyof Values;

const trialFlags: readonly FlagName[] = [
  'changes',
  'target',
  'ignore',
  'budget',
  'shard',
  'seed',
  'replay',
  'patience',
  'parallel',
  'allowed-exit-code',
];
/** They choose the trials or their reports, so a replay's command line leaves them out. */
const planFlags: readonly string[] = [
  'test',
  'faults',
  'target',
  'budget',
  'shard',
  'seed',
  'replay',
  'parallel',
  'junit',
  'json',
];

function parseBudget(items: readonly string[]): NonNullable<Settings['budget']> {
  const entries = items.map((item): readonly [string, number] => {
    const [, name = 'trials', count] = /^(?:(trials|failures)=)?([1-9]\d{0,8})$/u.exec(item) ?? [];
    if (count !== undefined) return [name, Number(count)];
    const ms = parseDuration(item.replace(/^time=/u, '')) ?? 0;
    if (ms > 0) return ['time', ms];
    throw invalidArgument('budget', item, 'must be a duration such as 10m, trials=N or failures=N');
  });
  return Object.fromEntries(entries);
}

function parseReplay(text: string): Fault {
  try {
    const replay = decodeReplay(text) as Fault;
    checkFault(replay, 'explore');
    return replay;
  } catch (error) {
    throw invalidArgument('replay', text, messageOf(error));
  }
}

function settingsOf({ faults, target, ignore, budget, shard, seed, replay, patience, timeout }: Values): Settings {
  const unknown = faults?.find((name) => !faultTypes.some((each) => each === name));
  if (unknown !== undefined || faults?.length === 0)
    throw invalidArgument('faults', unknown ?? '', `must be none, or some of ${faultTypes.join(', ')}`);
  return {
    faults: faults as readonly FaultType[] | undefined,
    targets: target,
    ignore,
    budget: parseBudget(budget ?? []),
    shard,
    seed,
    replay: replay === undefined ? undefined : parseReplay(replay),
    patience,
    timeout,
  };
}

function parseCommand(text: string): NonNullable<SuiteOptions['operator']>['others'][number] {
  const [, deployment, container, line = ''] = /^([a-z\d./-]+)(?::([a-z\d-]+))?=(.*)$/su.exec(text) ?? [];
  try {
    // On Windows, a backslash is part of a path.
    const words = splitWords(process.platform === 'win32' ? line.replaceAll('\\', '\\\\') : line);
    if (deployment !== undefined && words.length > 0) return { deployment, container, command: words };
  } catch (error) {
    throw invalidArgument('command', text, messageOf(error));
  }
  throw invalidArgument('command', text, 'must be DEPLOYMENT=COMMAND, such as webhook=./bin/webhook');
}

function operatorOf(words: readonly string[], values: Values): SuiteOptions['operator'] {
  const allowedExitCodes = values['allowed-exit-code']?.map((each) => {
    if (/^\d{1,3}$/u.test(each) && Number(each) <= 255) return Number(each);
    throw invalidArgument('allowed-exit-code', each, 'must be an integer from 0 to 255');
  });
  const { deployment: deployments, container, 'outside-service': outsideServices } = values;
  const malformed = outsideServices?.find((each) => parseOutsideService(each) === undefined);
  if (malformed !== undefined || outsideServices?.length === 0)
    throw invalidArgument('outside-service', malformed ?? '', `must be ${OUTSIDE_SERVICE_SYNTAX}`);
  const others = values.command?.map(parseCommand) ?? [];
  if (words.length + others.length === 0) return undefined;
  return { command: words, deployments, container, others, outsideServices, allowedExitCodes };
}

async function readInstall(
  paths: readonly string[],
  { stdin, signal }: CommandContext,
): Promise<(string | Uint8Array)[]> {
  const missing = paths.find((each) => each !== '-' && !existsSync(each));
  if (missing !== undefined) throw invalidArgument('install', missing, 'no such file or directory');
  const kustomized = paths.find((each) =>
    KUSTOMIZATION_FILES.some((name) => basename(each) === name || existsSync(join(each, name))),
  );
  if (kustomized !== undefined)
    throw invalidArgument(
      'install',
      kustomized,
      'it is a kustomization; pipe the output of `kubectl kustomize` to --install -',
    );
  const input = paths.includes('-') ? await buffer(addAbortSignal(signal, stdin())) : undefined;
  if (input?.toString().trim() === '') throw invalidArgument('install', '-', 'stdin is empty');
  // A pipe, as of a shell's process substitution, can be read only once.
  const sourceOf = async (path: string): Promise<string | Uint8Array> =>
    path === '-' && input !== undefined ? input : statSync(path).isFIFO() ? await readFile(path, { signal }) : path;
  return await Promise.all(paths.map(sourceOf));
}

async function writeReport(flag: 'junit' | 'json', file: string | undefined, text: string): Promise<void> {
  if (file === undefined) return;
  try {
    await mkdir(dirname(file), { recursive: true });
    await writeFile(file, text);
  } catch (error) {
    throw invalidArgument(flag, file, messageOf(error));
  }
}

export const exploreCommand = command({
  summary: 'Test an operator on its samples or its kuttl or Chainsaw tests, with a fault at each request',
  details: `Starts a cluster in this process, applies the manifests of --install, and runs COMMAND in place of
their Deployments' pods. Each test runs without faults, and then with crashes, failed requests and late
watch events. A trial fails if the objects end up different.

  naru explore config/samples --install dist/install.yaml -- ./bin/manager
  naru explore samples --install config --command controller=./controller --command webhook=./webhook

TESTS may be samples: files or directories of plain manifests, from which one test is generated. It
may also be a directory with chainsaw-test.yaml or kuttl's numbered steps, a directory of those, or a
kuttl-test.yaml or its directory. With --faults none, such tests need no COMMAND.

The exit status is 1 if a trial fails, or a test with --faults none. It is 2 if the arguments are
invalid or a test cannot be explored, for example because it fails without faults.`,
  usage: 'naru explore TESTS... [flags] [-- COMMAND...]',
  flags: exploreFlags,
  words: [1, Infinity],
  async run({ argv, words, values, context, usageError }) {
    const { env, signal, print, remark } = context;
    const { words: paths, flags } = splitCommandLine(
      exploreFlags,
      argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv,
    );
    if (paths.length === 0) throw usageError();
    const operator = operatorOf(words.slice(paths.length), values);
    const hasFaults = values.faults?.join() !== 'none';
    if (hasFaults && operator === undefined)
      throw new UsageError("name the operator's command after --, or run the tests once with --faults none");
    const refuse = (names: readonly FlagName[], reason: string): void => {
      const name = names.find((each) => values[each] !== undefined);
      if (name !== undefined) throw new UsageError(`--${name} has no effect ${reason}`);
    };
    if (!hasFaults) refuse(trialFlags, 'with --faults none');
    if (words.length === paths.length) refuse(['deployment', 'container'], 'without a command after --');
    if (operator === undefined) refuse(['outside-service'], 'without a command after --');
    const [problem] = values.namespace === undefined ? [] : isDns1123Label(values.namespace);
    if (problem !== undefined) throw invalidArgument('namespace', values.namespace ?? '', problem);
    const settings = settingsOf(hasFaults ? values : { ...values, faults: undefined });
    try {
      // Other commands need not load CEL and JMESPath.
      const { loadSuite } = await import('@naru/explorer/formats');
      const suite = loadSuite(paths, values.test ?? [], env, values);
      if (settings.replay !== undefined && suite.tests.length > 1)
        throw new UsageError('--replay needs one test; name it with --test');
      const hasSamples = suite.tests.some(({ generate }) => generate !== undefined);
      if (!hasSamples) refuse(['changes'], 'without samples');
      if (operator === undefined && hasSamples)
        throw new UsageError('samples need an operator; name its command after --');
      for (const each of suite.warnings) remark(`warning: ${each}`);
      const install = await readInstall(values.install ?? [], context);
      // A path that cannot be written fails now, and no report of an earlier run outlasts an interruption.
      for (const flag of ['junit', 'json'] as const) await writeReport(flag, values[flag], '');
      for (const [program] of [operator ?? [], operator?.others ?? []].flat().map((each) => each.command)) {
        const reason = program === undefined ? undefined : whyNotRunnable(program, context.cwd, env);
        if (reason !== undefined) throw new UsageError(`the operator's program "${program}" ${reason}`);
      }
      const kept = flags
        .filter(({ name }) => !planFlags.includes(name))
        .flatMap(({ name, value }) => (name === 'verbose' ? `--${name}=${value}` : [`--${name}`, value]));
      const results = await runSuite(suite, {
        install,
        operator,
        namespace: values.namespace,
        hasFaults,
        settings,
        startCluster: async () => await startCluster({ nodes: values.nodes, signal }),
        changesMax: hasFaults ? (values.changes ?? DEFAULT_CHANGES) : 0,
        clusters: values.parallel ?? 1,
        isVerbose: values.verbose,
        env,
        signal,
        print,
        remark,
        replayCommand({ name }, fault) {
          const selection = [...(suite.hasSeveralTests ? ['--test', name] : []), '--replay', encodeReplay(fault)];
          const last = operator?.command ?? [];
          const args = ['explore', ...paths, ...kept, ...selection, ...(last.length > 0 ? ['--', ...last] : [])];
          return [invocation(context), ...args.map((each) => replayWord(each))].join(' ');
        },
      });
      await writeReport('junit', values.junit, junitReport(results));
      await writeReport('json', values.json, jsonReport(results));
      return exitStatusOf(results);
    } catch (error) {
      if (signal.aborted) return INTERRUPTED_EXIT;
      // Status 1 would look like a finding.
      throw error instanceof UsageError ? error : new UsageError(messageOf(error), { cause: error });
    }
  },
});
