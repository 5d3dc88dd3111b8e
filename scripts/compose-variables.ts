// Generates the variables of options in the Compose files. `npm run docs` writes them; test/docs/flags.test.ts checks them.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { composeRows, isForNodes, variableOf } from '../packages/naru/src/spec/option-rows.ts';

export const composePaths = ['docker-compose.yml', 'docker-compose.processes.yml'].map((each) =>
  join(import.meta.dirname, '..', each),
);

/** Compose recreates a container whose environment changes, and a change of the ingress should not restart the nodes. */
const ofIngress = composeRows.filter(({ passTo }) => passTo?.startsWith('ingress.'));

const rowsByAnchor = {
  options: composeRows.filter((each) => !ofIngress.includes(each)),
  'ingress-options': ofIngress,
  'node-options': composeRows.filter(isForNodes),
};

/** The expected text of a Compose file. */
export async function composeFile(path: string): Promise<string> {
  let text = await readFile(path, 'utf8');
  for (const [anchor, rows] of Object.entries(rowsByAnchor)) {
    const lines = rows.map((row) => `  ${variableOf(row)}: \${${variableOf(row)}:-${row.defaultValue ?? ''}}\n`);
    text = text.replace(new RegExp(`(?<=&${anchor}\n)(?:  .*\n)*`, 'u'), lines.join(''));
  }
  return text;
}
