/** Reads the numbered steps of one kuttl test. */
import { basename, matchesGlob } from 'node:path';
import { integer, texts } from '@naru/testing-core/calls';
import type { Test, TestObject, Variables } from '../steps/model.ts';
import {
  headerRules,
  labels,
  readFields,
  records,
  string,
  TIMEOUT_SECONDS_MAX,
  type FieldRules,
  type Header,
} from '../test-files/fields.ts';
import { entriesOf, isDirectory, isUrl, pathFrom } from '../test-files/paths.ts';
import type { Problems } from '../test-files/problems.ts';
import { expandVariables } from '../test-files/variables.ts';
import { readCelAsserts, type CelFields } from './cel-asserts.ts';
import { assertCommandRules, readCommands, type CommandDefaults } from './commands.ts';
import { KUTTL_API_VERSION, readDocuments, type Document } from './documents.ts';
import { stepOf, warningsOf, type KuttlStep } from './step.ts';

export const timeoutSeconds = integer(0, TIMEOUT_SECONDS_MAX);

export interface LoadContext extends Omit<CommandDefaults, 'dir'> {
  readonly problems: Problems;
  readonly env: Variables;
  readonly ignoreFiles: readonly string[];
}

type Role = 'apply' | 'assert' | 'error';
type Objects = readonly object[];

const stepRules: FieldRules<Header & Record<Role, readonly string[]> & Record<'delete' | 'commands', Objects>> = {
  supported: { ...headerRules, apply: texts, assert: texts, error: texts, delete: records, commands: records },
  refused: ['kubeconfig', 'kubeconfigLoading', 'context'],
  ignored: ['index', 'unitTest'],
};
const assertRules: FieldRules<Header & CelFields & { timeout: number; commands: Objects }> = {
  supported: {
    ...headerRules,
    timeout: timeoutSeconds,
    commands: records,
    resourceRefs: records,
    assertAny: records,
    assertAll: records,
  },
  ignored: ['collectors'],
};
const referenceRules: FieldRules<
  Record<'apiVersion' | 'kind' | 'name' | 'namespace', string> & { labels: Record<string, string> }
> = {
  supported: { apiVersion: string, kind: string, name: string, namespace: string, labels },
  ignored: ['uid', 'resourceVersion', 'fieldPath'],
};

/** The meaning of a name of the form `[NUMBER-]NAME[.yaml]`, or undefined if kuttl would skip it. */
export function parseFileName(path: string): { readonly index: number | undefined; readonly role: Role } | undefined {
  const stem = basename(path).replace(/(?:\.gotmpl)?\.yaml$/u, '');
  const [, number, word] = /^(?:(\d+)-)?([^-.]+)(?:-[^.]+)?$/u.exec(stem) ?? [];
  if (word === undefined) return undefined;
  const role = word.toLowerCase() === 'assert' ? 'assert' : word.toLowerCase() === 'errors' ? 'error' : 'apply';
  return { index: number === undefined ? undefined : Number(number), role };
}

function readReferences(values: Objects, file: string, problems: Problems): TestObject[] {
  return values.map((value, i) => {
    const path = `TestStep.delete[${i}]`;
    const { apiVersion = '', kind = '', ...metadata } = readFields(value, referenceRules, { file, path, problems });
    if (apiVersion === '' || kind === '') problems.error(file, `${path} needs apiVersion and kind`);
    return { apiVersion, kind, metadata };
  });
}

/** The documents of an entry of a TestStep's `apply`, `assert` or `error`. */
function readIncluded(entry: string, dir: string, file: string, { env, problems }: LoadContext): Document[] {
  const expanded = expandVariables(entry, env);
  if (isUrl(expanded)) {
    problems.error(file, `URLs are not supported; download ${expanded}`);
    return [];
  }
  const path = pathFrom(dir, expanded);
  const files = isDirectory(path)
    ? entriesOf(path).filter((each) => each.endsWith('.yaml') && !isDirectory(each))
    : [path];
  return files.flatMap((each) => readDocuments(each, problems));
}

function readStep(entries: readonly string[], dir: string, context: LoadContext): KuttlStep {
  const { problems } = context;
  const documents: Record<Role, Document[]> = { apply: [], assert: [], error: [] };
  for (const file of entries.flatMap((each) => (isDirectory(each) ? entriesOf(each) : each))) {
    const { role } = parseFileName(file) ?? {};
    if (role === undefined) problems.error(file, "a file in a step's directory must be named NAME.yaml");
    else if (file.endsWith('.gotmpl.yaml')) problems.error(file, 'templates are not supported');
    else documents[role].push(...readDocuments(file, problems));
  }
  /** Removes the one object of a kuttl kind from the documents, and returns its fields. */
  const take = <T extends object>(role: Role, kind: string, rules: FieldRules<T>): Partial<T> & { file: string } => {
    const found = documents[role].filter(
      ({ object }) => object.apiVersion === KUTTL_API_VERSION && object.kind === kind,
    );
    documents[role] = documents[role].filter((each) => !found.includes(each));
    const { file = '', object = {} } = found.at(-1) ?? {};
    if (found.length > 1 && kind === 'TestStep') problems.error(file, 'a step can have only one TestStep');
    else if (found.length > 1) problems.warn(file, `ignoring the earlier ${kind} of this step, as kuttl does`);
    return { ...readFields(object, rules, { file, path: kind, problems }), file };
  };
  const step = take('apply', 'TestStep', stepRules);
  for (const role of ['apply', 'assert', 'error'] as const)
    for (const entry of step[role] ?? []) documents[role].push(...readIncluded(entry, dir, step.file, context));
  const assert = take('assert', 'TestAssert', assertRules);
  for (const { file, object } of Object.values(documents).flat())
    if (object.apiVersion === KUTTL_API_VERSION)
      problems.error(file, `${object.kind} is not supported${object.kind === 'TestFile' ? '' : ' in this file'}`);
  for (const { file, object } of documents.apply)
    if (object.apiVersion !== KUTTL_API_VERSION && !object.metadata?.name && !object.metadata?.generateName)
      problems.error(file, `a ${object.kind} has no metadata.name`);
  const first = entries.find((each) => parseFileName(each)?.role === 'apply') ?? entries[0] ?? '';
  const name = basename(first, '.yaml');
  return {
    name: step.metadata?.name ? `${name.split('-')[0]}-${step.metadata.name}` : name,
    stepFile: step.file,
    assertFile: assert.file,
    delete: readReferences(step.delete ?? [], step.file, problems),
    commands: readCommands(step.commands ?? [], { file: step.file, path: 'TestStep', problems }),
    apply: documents.apply,
    asserts: documents.assert,
    assertCommands: readCommands(
      assert.commands ?? [],
      { file: assert.file, path: 'TestAssert', problems },
      assertCommandRules,
    ),
    cel: readCelAsserts(assert, { file: assert.file, path: 'TestAssert', problems }),
    errors: documents.error,
    timeoutMs: (assert.timeout ?? 0) * 1000 || context.timeoutMs,
  };
}

function readSteps(dir: string, context: LoadContext): KuttlStep[] {
  const entries = entriesOf(dir).filter(
    (each) => !context.ignoreFiles.some((glob) => matchesGlob(basename(each), glob)),
  );
  const byIndex = Map.groupBy(entries, (each) => parseFileName(each)?.index ?? -1);
  // Files without a number are usual, as input for commands.
  for (const each of byIndex.get(-1) ?? [])
    if (/^\d/u.test(basename(each))) context.problems.warn(each, 'ignoring it, since a step is named NUMBER-NAME.yaml');
  return [...byIndex]
    .filter(([index]) => index >= 0)
    .toSorted(([a], [b]) => a - b)
    .map(([, each]) => readStep(each, dir, context));
}

export function loadKuttlTest(name: string, dir: string, context: LoadContext): Test {
  const steps = readSteps(dir, context);
  return {
    name,
    blocks: [{ steps: steps.map((each) => stepOf(each, { ...context, dir })) }],
    warnings: [...new Set(steps.flatMap(warningsOf))],
  };
}
