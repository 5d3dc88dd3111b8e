/** Reads the tests of one chainsaw-test.yaml. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { JsonObject } from '@naru/api';
import { boolean } from '@naru/testing-core/calls';
import type { Bindings, Block, Test, TestObject } from '../steps/model.ts';
import { readMaps } from '../test-files/documents.ts';
import { records, string } from '../test-files/fields.ts';
import { Problems } from '../test-files/problems.ts';
import { readBindings, resolveBindings, withConstants } from './bindings.ts';
import type { Configuration } from './configuration.ts';
import { merge, readDocuments, type Document } from './documents.ts';
import type { Expression } from './expressions/jmespath.ts';
import { fieldOf } from './expressions/template.ts';
import type { Reader } from './reader.ts';
import { override, testSettingRules, type TestSettingFields } from './settings.ts';
import { readStep } from './step.ts';

export const TEST_FILES: readonly string[] = ['chainsaw-test.yaml', 'chainsaw-test.yml'];

interface TestFields extends TestSettingFields {
  readonly description: string;
  readonly skip: boolean;
  /** Tests run one at a time, which both values allow. */
  readonly concurrent: boolean;
  readonly bindings: readonly object[];
  readonly steps: readonly object[];
}

export interface TestFile {
  /** The name of its directory. */
  readonly name: string;
  readonly file: string;
  readonly isSelected: (name: string) => boolean;
}

const testRules = {
  ...testSettingRules,
  description: string,
  skip: boolean,
  concurrent: boolean,
  bindings: records,
  steps: records,
};

export const chainsawFileIn = (dir: string): string | undefined =>
  TEST_FILES.map((name) => join(dir, name)).find(existsSync);

function namespaceOf(template: Expression | undefined, bindings: Bindings): TestObject {
  const plain = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: bindings['namespace'] } };
  return merge(plain, (template?.(plain, bindings) ?? {}) as JsonObject) as unknown as TestObject;
}

/** Many tests assert a change in the next step. The operator has finished only then, so the cluster must not settle before. */
function continuedBy(block: Block, next: Block | undefined): Block {
  const last = block.steps.at(-1);
  if (block.finally !== undefined || last?.waits.length !== 0 || next?.steps[0]?.changes.length !== 0) return block;
  return { ...block, steps: [...block.steps.slice(0, -1), { ...last, isContinued: true }] };
}

function readTest(
  name: string,
  { metadata = {}, spec }: Partial<Document>,
  reader: Reader,
  configuration: Configuration,
): Test {
  if (spec?.['skip'] === true) return { name, isSkipped: true, blocks: [], warnings: [] };
  const fields = reader.fields<TestFields>('Test.spec', spec, testRules, ['failFast', 'fastNamespaceDeletion']);
  const { namespace, steps = [] } = fields;
  if (steps.length === 0) reader.refuse('a Test needs steps');
  // The id is that of a test that runs alone, so that a replay has the same one.
  const builtIn = { values: configuration.values, test: { id: 1, scenarioId: 0, metadata } };
  const bindings = readBindings('bindings', fields.bindings, reader);
  const template =
    fields.namespaceTemplate === undefined
      ? configuration.namespaceTemplate
      : reader.template(fields.namespaceTemplate);
  const warnings: string[] = [];
  const scope = {
    dir: dirname(reader.file),
    settings: override(configuration.settings, fields, reader),
    constants: withConstants(builtIn, bindings),
    warnings,
  };
  const blocks = steps.map((each, i) => readStep(each, i + 1, reader, scope));
  return {
    name,
    namespace,
    namespaceObject:
      namespace === undefined && template === undefined
        ? undefined
        : (outer) => namespaceOf(template, { ...outer, ...builtIn }),
    bindings: (outer) => ({ ...builtIn, ...resolveBindings(bindings, { ...outer, ...builtIn }) }),
    blocks: blocks.map((each, i) => continuedBy(each, blocks[i + 1])),
    warnings: [...new Set(warnings)],
  };
}

/** If a file has several tests, each is named `DIRECTORY:NAME`, or by its number if its name is not unique. */
function nameOf(directory: string, declared: readonly unknown[], i: number): string {
  const own = declared[i];
  const isUnique = typeof own === 'string' && declared.indexOf(own) === declared.lastIndexOf(own);
  return declared.length > 1 ? `${directory}:${isUnique ? own : i + 1}` : directory;
}

/** The names of the file's tests that have this `metadata.name`. Errors are reported when a test is loaded. */
export function testsDeclaredAs(wanted: string, { name, file }: Omit<TestFile, 'isSelected'>): string[] {
  const declared = readMaps(file, new Problems()).map(({ metadata }) => fieldOf(metadata, 'name'));
  return declared.flatMap((each, i) => (each === wanted ? nameOf(name, declared, i) : []));
}

export function loadChainsawTests({ name, file, isSelected }: TestFile, configuration: Configuration): Test[] {
  const reader = configuration.reader.forFile(file);
  const documents = readDocuments('Test', reader);
  const names = documents.map(({ metadata }) => metadata?.['name']);
  return documents.flatMap((document, i) => {
    const fullName = nameOf(name, names, i);
    return isSelected(fullName) ? readTest(fullName, document, reader, configuration) : [];
  });
}
