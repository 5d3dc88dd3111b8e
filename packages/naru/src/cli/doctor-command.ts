import { messageOf, type FlagTable } from '@naru/component';
import { findProxy, nativeProxies } from '@naru/node';
import { invocation, unsupportedSystem } from '../base/installation.ts';
import type { CommandContext } from '../base/terminal.ts';
import { describeFirewalls } from '../host/network/other-firewalls.ts';
import { chooseRanges, describeOverlaps } from '../host/network/route-overlaps.ts';
import { missingForImagesIn, NOT_LINUX, unmetRequirements } from '../host/requirements.ts';
import { describeUnmet } from '../host/unmet.ts';
import { describeCluster, reconfigure } from '../machine/describe-machine.ts';
import { processNotes } from '../nodes/process/process-nodes.ts';
import { missingForDocker } from '../host/docker-requirements.ts';
import { missingForCgroups } from '../host/delegated-cgroup.ts';
import { containerNetwork } from '../spec/container-network.ts';
import { defaultOptions } from '../spec/options.ts';
import { command, type Call } from './command.ts';

const runtimes = ['process', 'hollow', 'containerd', 'docker'] as const;
type Runtime = (typeof runtimes)[number];

const doctorFlags = {
  runtime: { type: 'string', values: runtimes, description: 'Check only this runtime.' },
} as const satisfies FlagTable;

interface Diagnosis {
  /** The flags of `naru up` that select the runtime. */
  readonly flags: string;
  /** Unmet requirements, each with its remedy. */
  readonly missing: readonly string[];
  /** Limits of a runtime that works. */
  readonly notes: readonly string[];
}

/** How a new cluster would fit the host's routes and firewall. Without root, it depends on neither. */
async function networkNotes(): Promise<readonly string[]> {
  if (process.getuid?.() !== 0) return [];
  const cluster = describeCluster({ ...defaultOptions, runtime: 'containerd', dataDir: '/' });
  const { options, notes } = await chooseRanges(cluster.options, cluster.nodes.routes);
  const firewalls = await describeFirewalls(containerNetwork(options).hostInterface, ['input', 'forward']);
  return [...notes, ...(await describeOverlaps(reconfigure(cluster, options).nodes.routes)), ...firewalls].map((line) =>
    line.trim(),
  );
}

async function diagnose(runtime: Runtime, { env, dataDir }: CommandContext): Promise<Diagnosis> {
  const flags = `--runtime ${runtime}`;
  if (runtime === 'docker') return { flags, missing: await missingForDocker(env), notes: [] };
  if (runtime === 'hollow' && unsupportedSystem(process.platform) === undefined)
    return { flags, missing: [], notes: ['pods are simulated'] };
  if (process.platform !== 'linux') return { flags, missing: [NOT_LINUX], notes: [] };
  if (runtime === 'process') return { flags, missing: [], notes: processNotes() };
  const missing = [...(await unmetRequirements(env)).map(describeUnmet), ...missingForImagesIn(dataDir)];
  const cgroup = await missingForCgroups(env);
  const ofLimits = cgroup === undefined ? [] : [`CPU and memory limits are not enforced without ${cgroup}`];
  return {
    flags: `${flags} --egress`,
    missing,
    notes: [...ofLimits, ...(await networkNotes())],
  };
}

async function doctor({ values: { runtime: chosen }, context }: Call<typeof doctorFlags>): Promise<number> {
  let isAnyAvailable = false;
  const report = (name: string, { flags, missing, notes }: Diagnosis): boolean => {
    const isAvailable = missing.length === 0;
    context.print(`${name}: ${isAvailable ? `available (${invocation(context)} up ${flags})` : 'not available'}`);
    for (const line of isAvailable ? notes : missing) context.print(`  - ${line.replaceAll('\n', '\n  ')}`);
    return isAvailable;
  };
  for (const runtime of runtimes.filter((each) => each === (chosen ?? each)))
    if (report(runtime, await diagnose(runtime, context))) isAnyAvailable = true;
  for (const name of chosen === undefined && process.platform === 'linux' ? nativeProxies : []) {
    const found = await findProxy(name).then(
      ({ withoutPlainHttp2 = [], avoidsHttp2 = [] }) => ({
        missing: [],
        notes: [withoutPlainHttp2, avoidsHttp2].flat(),
      }),
      (error: unknown) => ({ missing: [messageOf(error)], notes: [] }),
    );
    report(`ingress through ${name}`, { ...found, flags: `--ingress-proxy ${name}` });
  }
  return isAnyAvailable ? 0 : 1;
}

export const doctorCommand = command({
  summary: 'Check which runtimes work on this host',
  details: `For each runtime and ingress proxy, the command prints how to start it or how to meet its requirements.
It checks for the current user, and changes nothing. The exit status is 1 if none of the checked runtimes is available.`,
  usage: 'naru doctor [flags]',
  flags: doctorFlags,
  run: doctor,
});
