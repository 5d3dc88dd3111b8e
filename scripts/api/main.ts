// npm run api-facts: derives packages/api/data/facts.json from Kubernetes' Go modules, and reports what a person has to decide.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual, parseArgs } from 'node:util';
import { unpackDebian } from '../programs.ts';
import { deriveFacts, modules } from './derive-facts.ts';
import { factsFile, formatFacts, readDerivedFacts, readFacts, readOverlays, withOverlay, type Facts } from './facts.ts';
import { checkSupport, readSupport } from './support.ts';

const usage = `Usage: npm run api-facts [-- --from DIR]

Derives packages/api/data/facts.json from Kubernetes' Go modules, and lists what has changed.
  --from DIR   the directory with the modules ${modules.join(', ')}, such as staging/src/k8s.io of
               a Kubernetes checkout. Default: the packages of Debian sid, which needs apt-get.
`;

async function deriveFromDebian(): Promise<Facts> {
  const dir = mkdtempSync(join(tmpdir(), 'naru-api-'));
  try {
    const packages = modules.map((each) => `golang-k8s-${each}-dev`);
    await unpackDebian(packages, dir, 'sid');
    return deriveFacts(join(dir, 'usr', 'share', 'gocode', 'src', 'k8s.io'));
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** The attributes of types and fields that both versions have, but with different values. */
function changesBetween(old: Facts, facts: Facts): string[] {
  const changes = (name: string, before: object | undefined, after: object): string[] =>
    Object.keys({ ...before, ...after }).flatMap((key) => {
      const [a, b] = [before, after].map((each) =>
        JSON.stringify((each as Record<string, unknown> | undefined)?.[key]),
      );
      return before === undefined || key === 'fields' || a === b
        ? []
        : `${name}: ${key} was ${a ?? 'unset'}, is ${b ?? 'unset'}`;
    });
  return Object.entries(facts).flatMap(([name, type]) => [
    ...changes(name, old[name], type),
    ...Object.entries(type.fields ?? {}).flatMap(([key, field]) =>
      changes(`${name}.${key}`, old[name]?.fields?.[key], field),
    ),
  ]);
}

/** The entries of overlays that have no effect, usually because the modules have caught up. */
const redundantEntries = (facts: Facts): string[] =>
  [...readOverlays()].flatMap(([file, overlay]) =>
    Object.entries(overlay)
      .filter(([name, entry]) => isDeepStrictEqual(withOverlay(facts, { [name]: entry })[name], facts[name]))
      .map(([name]) => `${file}: ${name}`),
  );

function report(title: string, lines: readonly string[]): void {
  process.stdout.write(
    `${title}: ${lines.length === 0 ? 'none' : lines.length}\n${lines.map((each) => `  ${each}\n`).join('')}`,
  );
}

try {
  const { values } = parseArgs({ options: { from: { type: 'string' }, help: { type: 'boolean' } } });
  if (values.help === true) process.stdout.write(usage);
  else {
    const old = readDerivedFacts();
    const facts = values.from === undefined ? await deriveFromDebian() : deriveFacts(values.from);
    writeFileSync(factsFile, formatFacts(facts));
    const { undecided, obsolete } = checkSupport(readFacts(), readSupport());
    report('New, to be decided in support.yaml', undecided);
    report('Gone, to be removed from support.yaml', obsolete);
    report('Changed', changesBetween(old, facts));
    report('Redundant, to be removed from overlays/', redundantEntries(facts));
  }
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
