/** Reads a list of operations. */
import type { JsonObject } from '@naru/api';
import { record, type Rule } from '@naru/testing-core/calls';
import type { Operation } from '../steps/model.ts';
import { records, string } from '../test-files/fields.ts';
import { constant, readBindings, resolveBindings } from './bindings.ts';
import { readCommand, readScript } from './command-operations.ts';
import { readDescribe, readEvents, readGet, readPodLogs, readWait } from './kubectl-operations.ts';
import { readAssert, readDelete, readWrite } from './object-operations.ts';
import { compiler, duration, msOf } from './reader.ts';
import type { ReadOperation, Scope } from './scope.ts';
import type { Entry } from './settings.ts';

export type List = 'try' | 'catch' | 'finally' | 'cleanup';

const readSleep: ReadOperation = (value, reader) => {
  const fields = reader.fields<{ duration: string }>('sleep', value, { duration });
  reader.require('sleep', fields, ['duration']);
  return [{ type: 'sleep', timeoutMs: msOf(fields.duration) ?? 0 }];
};

const inAnyList = {
  command: readCommand,
  delete: readDelete,
  describe: readDescribe,
  events: readEvents,
  get: readGet,
  podLogs: readPodLogs,
  script: readScript,
  sleep: readSleep,
  wait: readWait,
};
const inTry = {
  ...inAnyList,
  apply: readWrite('apply'),
  assert: readAssert('assert'),
  create: readWrite('create'),
  error: readAssert('error'),
  patch: readWrite('patch'),
  update: readWrite('update'),
};
const continueOnError: Rule = { expected: 'false; true is not supported', accepts: (value) => value === false };

function readEntry(list: List, { value, reader }: Entry, id: number, scope: Scope): Operation[] {
  const readers = Object.entries(list === 'try' ? inTry : inAnyList);
  const rules = {
    ...Object.fromEntries(readers.map(([name]) => [name, record])),
    description: string,
    compiler,
    continueOnError,
  };
  const { errorCount } = reader.problems;
  const fields = reader.fields<Record<string, JsonObject>>(list, value, rules);
  const found = readers.filter(([name]) => fields[name] !== undefined);
  if (found.length !== 1 && reader.problems.errorCount === errorCount)
    reader.refuse(
      `an entry of ${list} must have one operation, but has ${found.map(([name]) => name).join(' and ') || 'none'}`,
    );
  return found.flatMap(([name, read]) => {
    const { bindings = null, ...rest } = fields[name] ?? {};
    const given = reader.fields<{ bindings: object[] }>(name, { bindings }, { bindings: records });
    const own = readBindings('bindings', given.bindings, reader);
    return read(rest, reader, scope).map((operation, i): Operation => {
      const all = [constant('operation', { id, resourceId: i + 1 }), ...own];
      return { ...operation, bindings: (outer) => resolveBindings(all, outer) };
    });
  });
}

export const readOperations = (list: List, entries: readonly Entry[], scope: Scope): Operation[] =>
  entries.flatMap((entry, i) => readEntry(list, entry, i + 1, scope));
