/** Reads the operations that write, delete and assert objects. */
import { isJsonObject, type JsonObject } from '@naru/api';
import { boolean, record } from '@naru/testing-core/calls';
import type { Computed, PropagationPolicy, ResultHandling, TestObject, Write } from '../steps/model.ts';
import { simulatedInPattern } from '../steps/simulated-results.ts';
import { whyInvalid } from '../test-files/documents.ts';
import { labels, records, string } from '../test-files/fields.ts';
import { valueBeforeRun } from './bindings.ts';
import { merge } from './documents.ts';
import { fieldOf } from './expressions/template.ts';
import { duration, msOf, propagationPolicy, type Reader } from './reader.ts';
import { readResources, type Resource } from './resources.ts';
import { readOutputs, type ReadOperation } from './scope.ts';

interface CommonFields {
  readonly file: string;
  readonly template: boolean;
  readonly timeout: string;
}

interface AssertFields extends CommonFields {
  readonly resource: JsonObject;
}

interface WriteFields extends AssertFields {
  readonly dryRun: boolean;
  readonly expect: readonly object[];
  readonly outputs: readonly object[];
  readonly subresource: string;
}

interface DeleteFields extends CommonFields {
  readonly ref: object;
  readonly expect: readonly object[];
  readonly deletionPropagationPolicy: PropagationPolicy;
}

const commonRules = { file: string, template: boolean, timeout: duration };
const assertRules = { ...commonRules, resource: record };
const writeRules = { ...assertRules, dryRun: boolean, expect: records, outputs: records, subresource: string };
const deleteRules = { ...commonRules, ref: record, expect: records, deletionPropagationPolicy: propagationPolicy };
const referenceRules = { apiVersion: string, kind: string, name: string, namespace: string, labels };

const podSpecPaths = new Map<unknown, string>([
  ['Pod', 'spec'],
  ...['DaemonSet', 'Deployment', 'Job', 'StatefulSet'].map((kind) => [kind, 'spec.template.spec'] as const),
  ['CronJob', 'spec.jobTemplate.spec.template.spec'],
]);

function withGracePeriod(object: JsonObject, ms: number): JsonObject {
  const keys = podSpecPaths.get(object['kind'])?.split('.');
  const terminationGracePeriodSeconds = Math.trunc(ms / 1000);
  if (keys === undefined || terminationGracePeriodSeconds === 0) return object;
  return merge(
    object,
    keys.reduceRight<JsonObject>((inner, key) => ({ [key]: inner }), { terminationGracePeriodSeconds }),
  );
}

function compileObject(
  { object, reader, source, checkUnchanged }: Resource,
  { template }: { readonly template: boolean },
): Computed<TestObject> {
  const render = template ? reader.template(object) : () => object;
  const hasComputedMetadata = template && typeof object['metadata'] === 'string';
  const reason = whyInvalid(hasComputedMetadata ? { ...object, metadata: {} } : object);
  if (reason !== undefined) reader.refuse(reason);
  return (bindings) => {
    checkUnchanged?.();
    const rendered = render(object, bindings) as JsonObject;
    const problem = whyInvalid(rendered);
    if (problem !== undefined) throw new Error(`${source}: ${problem}`);
    return rendered as unknown as TestObject;
  };
}

function readExpectations(values: readonly object[] | undefined, reader: Reader): ResultHandling['expect'] {
  const expectations = (values ?? []).map((value) => {
    const fields = reader.fields<Record<'match' | 'check', object>>('expect', value, { match: record, check: record });
    reader.require('expect', fields, ['check']);
    return { match: reader.tree(fields.match ?? {}), check: reader.tree(fields.check) };
  });
  return (object, bindings) => {
    const applicable = expectations.filter(({ match }) => match(object, bindings).length === 0);
    return applicable.length === 0 ? undefined : applicable.flatMap(({ check }) => check(object, bindings));
  };
}

export const readWrite =
  (verb: Write['verb']): ReadOperation =>
  (value, reader, scope) => {
    const { settings } = scope;
    const fields = reader.fields<WriteFields>(verb, value, writeRules);
    const { subresource, dryRun = false, template = settings.template } = fields;
    if (subresource !== undefined && verb !== 'patch') reader.refuse(`${verb}.subresource is not supported`);
    const resources = readResources(verb, fields, reader, scope);
    const expect = readExpectations(fields.expect, reader);
    const outputs = readOutputs(fields.outputs, reader, scope);
    return resources.map((each) => ({
      type: 'write',
      verb,
      source: each.source,
      object: compileObject({ ...each, object: withGracePeriod(each.object, settings.gracePeriodMs) }, { template }),
      request: {
        fieldValidation: 'Strict',
        ...(dryRun && { dryRun: 'All' }),
        ...(subresource !== undefined && { subresource }),
      },
      retriesAnyFailure: verb === 'apply',
      isCleanedUp: (verb === 'apply' || verb === 'create') && !dryRun && !settings.skipDelete,
      expect,
      outputs,
      timeoutMs: msOf(fields.timeout) ?? settings.timeoutsMs.apply,
    }));
  };

export const readDelete: ReadOperation = (value, reader, scope) => {
  const { settings } = scope;
  const fields = reader.fields<DeleteFields>('delete', value, deleteRules);
  const { file, ref, template = settings.template } = fields;
  const { apiVersion, kind, ...metadata } = reader.fields<JsonObject>('delete.ref', ref, referenceRules);
  const expect = readExpectations(fields.expect, reader);
  return readResources('delete', { file, resource: ref && { apiVersion, kind, metadata } }, reader, scope).map(
    (each) => {
      const object = compileObject(each, { template });
      return {
        type: 'delete',
        source: each.source,
        objects: (bindings) => [object(bindings)],
        propagationPolicy: fields.deletionPropagationPolicy ?? settings.propagationPolicy,
        expect,
        timeoutMs: msOf(fields.timeout) ?? settings.timeoutsMs.delete,
      };
    },
  );
};

/** The part of a pattern that selects objects. Labels that are themselves assertions are left to the pattern. */
function addressOf({ apiVersion, kind, metadata }: JsonObject): JsonObject {
  const plain = (map: unknown): [string, unknown][] =>
    Object.entries(isJsonObject(map) ? map : {}).filter(
      ([key, each]) => typeof each === 'string' && /^[\w./-]+$/u.test(key),
    );
  const { name, namespace } = Object.fromEntries(plain(metadata));
  return {
    apiVersion,
    kind,
    metadata: { name, namespace, labels: Object.fromEntries(plain(fieldOf(metadata, 'labels'))) },
  };
}

/** The patterns of a file are asserted one after another, each with the whole timeout. */
export const readAssert =
  (name: 'assert' | 'error'): ReadOperation =>
  (value, reader, scope) => {
    const fields = reader.fields<AssertFields>(name, value, assertRules);
    const { template = scope.settings.template } = fields;
    return readResources(name, fields, reader, scope).map((each) => {
      const { object, source } = each;
      const hasType = object['apiVersion'] !== undefined || object['kind'] !== undefined;
      const objects = hasType ? compileObject({ ...each, object: addressOf(object) }, { template }) : undefined;
      const known = objects && valueBeforeRun(objects, scope.constants);
      scope.warnings.push(...simulatedInPattern(`step ${scope.stepName}: ${source}`, { ...object, ...known }));
      return {
        type: 'assert',
        checks: [{ type: name === 'assert' ? 'present' : 'absent', source, objects, match: each.reader.tree(object) }],
        timeoutMs: msOf(fields.timeout) ?? scope.settings.timeoutsMs[name],
      };
    });
  };
