/** Reads the operations for which Chainsaw runs kubectl. */
import { boolean, integer, record } from '@naru/testing-core/calls';
import type { Command, Computed } from '../steps/model.ts';
import { simulatedInText } from '../steps/simulated-results.ts';
import { string } from '../test-files/fields.ts';
import { expandArguments } from './command-operations.ts';
import { duration, msOf, type Reader } from './reader.ts';
import type { ReadOperation, Scope } from './scope.ts';

type Strings<Name extends string> = Readonly<Record<Name, string>>;
type Selection = Strings<'name' | 'namespace' | 'selector' | 'timeout'>;
type Typed = Selection & Strings<'apiVersion' | 'kind'>;
type Format = Strings<'format'>;
/** An empty word is left out. */
type Word = string | Computed<string>;

const selectionRules = { name: string, namespace: string, selector: string, timeout: duration };
const typedRules = { ...selectionRules, apiVersion: string, kind: string };

const flag =
  (name: string, value: Computed<string>): Computed<string> =>
  (bindings) =>
    value(bindings) && `--${name}=${value(bindings)}`;

/** In kubectl's form `KIND.VERSION.GROUP`. */
function typeOf(operation: string, fields: Partial<Typed>, reader: Reader): Word {
  reader.require(operation, fields, ['apiVersion', 'kind']);
  const [apiVersion, kind] = [reader.string(fields.apiVersion), reader.string(fields.kind)];
  return (bindings) => {
    const [group, version] = apiVersion(bindings).split('/');
    return version === undefined ? kind(bindings) : `${kind(bindings)}.${version}.${group}`;
  };
}

function kubectl(
  operation: string,
  words: readonly Word[],
  fields: Partial<Typed & Format>,
  reader: Reader,
  scope: Scope,
): Command {
  const { kind, name, selector } = fields;
  if (name !== undefined && selector !== undefined) reader.refuse(`${operation} cannot have both name and selector`);
  const namespace = reader.string(fields.namespace);
  const all: Word[] = [
    ...words,
    reader.string(name),
    flag('selector', reader.string(selector)),
    flag('output', reader.string(fields.format)),
    (bindings) =>
      namespace(bindings) === '*' ? '--all-namespaces' : `--namespace=${namespace(bindings) || '$NAMESPACE'}`,
  ];
  return {
    type: 'command',
    title: `the operation "${[operation, kind, name ?? selector].filter(Boolean).join(' ')}"`,
    dir: scope.dir,
    invocation(bindings, env) {
      const args = all.map((each) => (typeof each === 'string' ? each : each(bindings))).filter(Boolean);
      return { words: ['kubectl', ...expandArguments(args, env)], env };
    },
    timeoutMs: msOf(fields.timeout) ?? scope.settings.timeoutsMs.exec,
  };
}

export const readGet: ReadOperation = (value, reader, scope) => {
  const fields = reader.fields<Typed & Format>('get', value, { ...typedRules, format: string });
  return [kubectl('get', ['get', typeOf('get', fields, reader)], fields, reader, scope)];
};

export const readEvents: ReadOperation = (value, reader, scope) => {
  const fields = reader.fields<Selection & Format>('events', value, { ...selectionRules, format: string });
  return [kubectl('events', ['get', 'events'], fields, reader, scope)];
};

export const readDescribe: ReadOperation = (value, reader, scope) => {
  const fields = reader.fields<Typed & { showEvents: boolean }>('describe', value, {
    ...typedRules,
    showEvents: boolean,
  });
  const events = fields.showEvents === undefined ? '' : `--show-events=${fields.showEvents}`;
  return [kubectl('describe', ['describe', typeOf('describe', fields, reader), events], fields, reader, scope)];
};

export const readPodLogs: ReadOperation = (value, reader, scope) => {
  const rules = { ...selectionRules, container: string, tail: integer(-1, Number.MAX_SAFE_INTEGER) };
  const fields = reader.fields<Selection & { container: string; tail: number }>('podLogs', value, rules);
  const container =
    fields.container === undefined ? '--all-containers' : flag('container', reader.string(fields.container));
  const tail = fields.tail === undefined ? '' : `--tail=${fields.tail}`;
  return [kubectl('podLogs', ['logs', '--prefix', container, tail], fields, reader, scope)];
};

/** The value of kubectl's `--for`. */
function readGoal(value: object | undefined, reader: Reader): Computed<string> {
  const rules = { creation: record, deletion: record, condition: record, jsonPath: record };
  const goals = reader.fields<Record<keyof typeof rules, object>>('wait.for', value, rules);
  if (Object.keys(goals).length !== 1) reader.refuse(`wait.for needs one of ${Object.keys(rules).join(', ')}`);
  if (goals.condition === undefined && goals.jsonPath === undefined)
    return () => (goals.creation === undefined ? 'delete' : 'create');
  const [goal, key] =
    goals.condition === undefined ? (['jsonPath', 'path'] as const) : (['condition', 'name'] as const);
  const fields = reader.fields<Strings<string>>(`wait.for.${goal}`, goals[goal], { [key]: string, value: string });
  reader.require(`wait.for.${goal}`, fields, [key]);
  const [subject, wanted] = [reader.string(fields[key]), reader.string(fields['value'])];
  return (bindings) => [goal.toLowerCase(), subject(bindings), wanted(bindings)].filter(Boolean).join('=');
}

/** It is repeated like an assert, since kubectl fails at once for an object that a fault has delayed. */
export const readWait: ReadOperation = (value, reader, scope) => {
  const fields = reader.fields<Typed & Format & { for: object }>('wait', value, {
    ...typedRules,
    format: string,
    for: record,
  });
  const { kind, name, selector } = fields;
  scope.warnings.push(
    ...simulatedInText(`step ${scope.stepName}`, { kind, metadata: { name } }, JSON.stringify(fields.for ?? {})),
  );
  const all = name === undefined && selector === undefined ? '--all' : '';
  const words = [
    'wait',
    typeOf('wait', fields, reader),
    flag('for', readGoal(fields.for, reader)),
    all,
    '--timeout=24h',
  ];
  const command = kubectl('wait', words, fields, reader, scope);
  return [{ type: 'assert', checks: [{ type: 'commands', commands: [command] }], timeoutMs: command.timeoutMs }];
};
