// Generates docs/reference/flags.md and docs/reference/cli.md from --help. `npm run docs` writes them; test/docs/flags.test.ts checks them.
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { componentMain } from '@naru/testkit';
import { components } from '@naru/bundler';
import { composeRows, variableOf } from '../packages/naru/src/spec/option-rows.ts';
import { composeFile, composePaths } from './compose-variables.ts';

const root = join(import.meta.dirname, '..');

export const flagsDocPath = join(root, 'docs', 'reference', 'flags.md');
export const cliDocPath = join(root, 'docs', 'reference', 'cli.md');

async function helpOf(program: string, ...command: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [componentMain(program), ...command, '--help'])).stdout.trimEnd();
}

const section = (heading: string, help: string): string => `## ${heading}\n\n\`\`\`text\n${help}\n\`\`\`\n`;

const GENERATED = 'This page is generated from `--help` by `npm run docs`; do not edit it.';

/** The expected text of docs/reference/flags.md. test/compat/public-interface.ts takes each `##` heading for a component. */
export async function flagsDoc(): Promise<string> {
  const sections: string[] = [];
  for (const component of components) sections.push(section(component, await helpOf(component)));
  return `# Component flags

The flags of each cluster component. For the \`naru\` command itself, see [cli.md](cli.md).
${GENERATED}

- Where the upstream component has the same option, the flag has upstream's name. Only the flags listed here are accepted;
  any other makes the component exit with status 2.
- The defaults apply to a component that is started by hand (\`node packages/NAME/src/main.ts\` in a checkout). \`naru up\` and
  Docker Compose set many of these flags themselves.
- To set a flag in a cluster, use \`naru up --extra-config COMPONENT.FLAG=VALUE\`, where kv-raft is called \`kv\`, or
  [\`FLAGS\`](../guides/compose.md) with Compose.
- [Flag syntax](cli.md#flag-syntax) is the same as for \`naru\`.

${sections.join('\n')}`;
}

/** The expected text of docs/reference/cli.md. */
export async function cliDoc(): Promise<string> {
  const overview = await helpOf('naru');
  const sections: string[] = [];
  for (const command of overview.match(/(?<=^ {2})[a-z][-a-z]*/gmu) ?? [])
    sections.push(section(`naru ${command}`, await helpOf('naru', command)));
  return `# CLI reference

Every \`naru\` command and its flags. For the flags of the cluster's components,
see [flags.md](flags.md). ${GENERATED}

${section('Commands, exit status and environment', overview)}
## Flag syntax

Arguments and flags may come in any order. A flag is written \`--name value\` or \`--name=value\`, and \`_\` may stand for
\`-\` in its name. \`--\` ends the flags.

| Type       | Syntax                                                                                               |
| ---------- | ---------------------------------------------------------------------------------------------------- |
| \`boolean\`  | \`--name\`, \`--name=true\` or \`--name=false\`; also Go's other spellings, such as \`True\`, \`t\` and \`0\`    |
| \`integer\`  | Decimal even with a leading zero, or with the prefix \`0x\`, \`0o\` or \`0b\`; \`_\` may separate the digits |
| \`duration\` | A Go duration, such as \`300ms\` or \`1m30s\`; a bare number is milliseconds                             |
| \`list\`     | Comma-separated values, each of which may be in double quotes; repeating the flag adds to the list   |

A configuration, certificate or key file that a flag names may be in UTF-8, or in UTF-16 with a byte-order mark, and may have up to 4 MiB.

## Compose variables

With [Docker Compose](../guides/compose.md), these variables take the place of flags of \`naru up\`:

${composeRows.map((row) => `- \`${variableOf(row)}\`: \`--${row.flag}\``).join('\n')}

${sections.join('\n')}`;
}

if (process.argv[1] === import.meta.filename) {
  await writeFile(flagsDocPath, await flagsDoc());
  await writeFile(cliDocPath, await cliDoc());
  for (const path of composePaths) await writeFile(path, await composeFile(path));
}
