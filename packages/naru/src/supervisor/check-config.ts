import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { promisify } from 'node:util';
import type { Topology } from '../topology.ts';
import type { ComponentCommand } from './component-command.ts';

const USAGE_ERROR = 2;

/** Asks the installed API server whether it accepts the cluster's `--extra-config`. @returns its error, if it does not */
export async function apiserverConfigError(
  { processes, options }: Topology,
  command: ComponentCommand,
): Promise<string | undefined> {
  const spec = processes.find(({ role }) => role === 'apiserver');
  const chosen = (options.extraConfig ?? []).flatMap((each) => /^apiserver\.(.*)$/su.exec(each)?.[1] ?? []);
  if (spec === undefined || chosen.length === 0) return undefined;
  // The new supervisor creates the certificates that an earlier release did not have.
  const isPending = (arg: string): boolean => {
    const value = arg.slice(arg.indexOf('=') + 1);
    return !chosen.includes(arg.slice('--'.length)) && isAbsolute(value) && !existsSync(value);
  };
  const [program, ...args] = command(spec.package);
  args.push(...spec.args.filter((each) => !isPending(each)), '--check-config');
  try {
    await promisify(execFile)(program, args, { cwd: options.dataDir });
    return undefined;
  } catch (error) {
    const { code, stderr } = error as { readonly code?: unknown; readonly stderr: string };
    if (code !== USAGE_ERROR) throw error;
    return stderr.trim();
  }
}
