// The exports and flags of a checkout. `node public-interface.ts ROOT` prints them as JSON.
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

type NamesByOwner = Readonly<Record<string, readonly string[]>>;

export interface PublicInterface {
  /** Run-time exports by import specifier. */
  readonly exports: NamesByOwner;
  /** `--name type` by component or `naru COMMAND`. */
  readonly flags: NamesByOwner;
}

interface Manifest {
  readonly name: string;
  readonly exports: string | Readonly<Record<string, string>>;
}

async function exportsOf(root: string): Promise<NamesByOwner> {
  const names: Record<string, string[]> = {};
  for (const folder of await readdir(join(root, 'packages'))) {
    const path = join(root, 'packages', folder);
    const { name, exports } = JSON.parse(await readFile(join(path, 'package.json'), 'utf8')) as Manifest;
    for (const [subpath, file] of Object.entries(typeof exports === 'string' ? { '.': exports } : exports))
      names[name + subpath.slice(1)] = Object.keys((await import(join(path, file))) as object);
  }
  return names;
}

const flagsIn = (help: string): string[] => help.match(/(?<=^ {2})--\S+ \w+$/gmu) ?? [];

async function flagsOf(root: string): Promise<NamesByOwner> {
  const flags: Record<string, string[]> = {};
  // test/docs/flags.test.ts keeps this page equal to each component's --help.
  const page = await readFile(join(root, 'docs', 'flags.md'), 'utf8');
  for (const section of page.split(/^## /mu).slice(1)) flags[section.split('\n', 1).join()] = flagsIn(section);
  const main = join(root, 'packages', 'naru', 'src', 'main.ts');
  const help = async (...command: readonly string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [main, ...command, '--help'])).stdout;
  for (const command of (await help()).match(/(?<=^ {2})[a-z][-a-z]*/gmu) ?? [])
    flags[`naru ${command}`] = flagsIn(await help(command));
  return flags;
}

export async function publicInterfaceOf(root: string): Promise<PublicInterface> {
  return { exports: await exportsOf(root), flags: await flagsOf(root) };
}

if (process.argv[1] === import.meta.filename)
  process.stdout.write(`${JSON.stringify(await publicInterfaceOf(process.argv[2] ?? '.'), undefined, 2)}\n`);
