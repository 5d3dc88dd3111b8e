/** Tells the user of a cluster that cannot run images which command does so on this host. */
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { invocation } from '../base/installation.ts';
import { pathWord } from '../base/shell.ts';
import { commandLine } from '../base/terminal.ts';
import { missingForDocker } from '../host/docker-requirements.ts';
import { missingForImagesIn, unmetRequirements } from '../host/requirements.ts';
import { DATA_DIR_BYTES_MAX } from '../places/rootless/rootless-place.ts';
import { defaultOptions } from '../spec/options.ts';
import type { AdviceContext } from './nodes.ts';

/** Advice must not hold up a start. */
const ENGINE_TIMEOUT_MS = 2000;

export interface ImageRuntime {
  readonly flags: string;
  /** The commands that set up the host for it. */
  readonly setup: readonly string[];
  readonly dataDir: string;
}

/** containerd if commands can set it up, or else Docker if a local engine answers. */
export async function findImageRuntime({ dataDir, env }: AdviceContext): Promise<ImageRuntime | undefined> {
  // The runtime of a data directory cannot be changed.
  const beside = `${dataDir}-images`;
  const suitable = [beside, join(env['HOME'] ?? homedir(), '.naru-images')].find(
    (each) =>
      each !== dataDir && Buffer.byteLength(each) <= DATA_DIR_BYTES_MAX && missingForImagesIn(each).length === 0,
  );
  const unmet = await unmetRequirements(env);
  const setup = unmet.flatMap(({ command }) => command ?? []);
  if (suitable !== undefined && setup.length === unmet.length)
    return { flags: '--runtime containerd --egress', setup, dataDir: suitable };
  const hasDocker = (await missingForDocker(env, { timeoutMs: ENGINE_TIMEOUT_MS })).length === 0;
  return hasDocker ? { flags: '--runtime docker', setup: [], dataDir: beside } : undefined;
}

/** One shell command that sets up the host, stops this cluster, and creates one with such a runtime. */
export async function adviseOtherRuntime(
  portBase: number,
  context: AdviceContext,
  findRuntime = findImageRuntime,
): Promise<string> {
  const naru = invocation(context);
  const found = await findRuntime(context);
  if (found === undefined) return `To run images, set up what this command lists: ${naru} doctor`;
  const { flags, setup, dataDir } = found;
  const up = [
    `${naru} up ${flags}`,
    ...(portBase === defaultOptions.portBase ? [] : [`--port-base ${portBase}`]),
    `--data-dir ${pathWord(dirname(dataDir) === context.cwd ? basename(dataDir) : dataDir)}`,
  ];
  // `down` fails if the user has already stopped the cluster.
  return `To run images, stop this cluster and start another one: ${[...setup, commandLine('down', context)].join(' && ')}; ${up.join(' ')}`;
}

/** The advice for the end of a start, with the command on a line of its own. */
export const adviceLines = (advice: string | undefined): readonly string[] =>
  advice === undefined ? [] : ['', ...advice.replace(': ', ':\n  ').split('\n')];
