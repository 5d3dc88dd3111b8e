/** Reads one Chainsaw step, with its template, into a block of the runner's steps. */
import { join } from 'node:path';
import { record } from '@naru/testing-core/calls';
import type { Block, Operation, Step } from '../steps/model.ts';
import { records, string } from '../test-files/fields.ts';
import { constant, readBindings, resolveBindings, withConstants, type Binding } from './bindings.ts';
import { readDocuments } from './documents.ts';
import { readOperations, type List } from './operations.ts';
import type { Reader } from './reader.ts';
import type { Scope } from './scope.ts';
import { entriesIn, override, stepSettingRules, type Entry, type StepSettingFields } from './settings.ts';

type Lists = Readonly<Record<List | 'bindings', readonly object[]>>;
type StepFields = Lists & StepSettingFields & Record<'name' | 'description', string> & { readonly use: object };

interface Template {
  readonly bindings: readonly Binding[];
  readonly entriesOf: (list: List) => Entry[];
}

const listRules = { bindings: records, try: records, catch: records, finally: records, cleanup: records };
const stepRules = { ...listRules, ...stepSettingRules, name: string, description: string, use: record };

function readTemplate(value: object | undefined, reader: Reader, dir: string): Template {
  const use = reader.fields<{ template: string; with: object }>('use', value, { template: string, with: record });
  if (value !== undefined) reader.require('use', use, ['template']);
  if (use.template === undefined) return { bindings: [], entriesOf: () => [] };
  const given = reader.fields<Pick<Lists, 'bindings'>>('use.with', use.with, { bindings: records });
  const own = reader.forFile(join(dir, use.template));
  const lists = own.fields<Lists>('StepTemplate.spec', readDocuments('StepTemplate', own)[0]?.spec, listRules);
  return {
    bindings: [...readBindings('bindings', lists.bindings, own), ...readBindings('bindings', given.bindings, reader)],
    entriesOf: (list) => entriesIn(own, lists[list]),
  };
}

const isWait = (operation: Operation | undefined): boolean =>
  operation?.type === 'assert' || operation?.type === 'delete-created';

function stepOf(name: string, operations: readonly Operation[]): Step | undefined {
  const end = operations.findLastIndex((each) => !isWait(each)) + 1;
  return operations.length === 0
    ? undefined
    : { name, changes: operations.slice(0, end), waits: operations.slice(end) };
}

/** A step ends after each run of asserts, so that a fault is noticed there, and not only at an assert's timeout. */
function splitAtAsserts(name: string, operations: readonly Operation[]): Step[] {
  const starts = [...operations.keys()].filter((i) => i === 0 || (isWait(operations[i - 1]) && !isWait(operations[i])));
  return starts.flatMap(
    (start, i) =>
      stepOf(starts.length > 1 ? `${name}, part ${i + 1}` : name, operations.slice(start, starts[i + 1])) ?? [],
  );
}

function deletionsAfter(operations: readonly Operation[], { settings }: Scope): Operation[] {
  const { cleanupDelayMs, propagationPolicy, timeoutsMs } = settings;
  return operations.some((each) => each.type === 'write' && each.isCleanedUp === true)
    ? [
        { type: 'sleep', timeoutMs: cleanupDelayMs },
        { type: 'delete-created', propagationPolicy, timeoutMs: timeoutsMs.cleanup },
      ]
    : [];
}

/** @param id counts from 1 */
export function readStep(value: object, id: number, reader: Reader, test: Omit<Scope, 'stepName'>): Block {
  const { errorCount } = reader.problems;
  const fields = reader.fields<StepFields>('step', value, stepRules);
  const { name = `#${id}` } = fields;
  const template = readTemplate(fields.use, reader, test.dir);
  const bindings = [
    constant('step', { id }),
    ...readBindings('bindings', fields.bindings, reader),
    ...template.bindings,
  ];
  const settings = override(test.settings, fields, reader);
  const scope = { ...test, stepName: name, settings, constants: withConstants(test.constants, bindings) };
  const read = (list: List): Operation[] =>
    readOperations(list, [...entriesIn(reader, fields[list]), ...template.entriesOf(list)], scope);
  const operations = read('try');
  if (operations.length === 0 && reader.problems.errorCount === errorCount)
    reader.refuse(`step ${name} has no operation in try`);
  return {
    bindings: (outer) => resolveBindings(bindings, outer),
    steps: splitAtAsserts(name, operations),
    // A pass does not rest on these operations, so they get no warnings.
    catch: readOperations('catch', [...settings.catch, ...template.entriesOf('catch')], { ...scope, warnings: [] }),
    finally: stepOf(`${name}, finally`, read('finally')),
    cleanup: stepOf(`${name}, cleanup`, [...deletionsAfter(operations, scope), ...read('cleanup')]),
  };
}
