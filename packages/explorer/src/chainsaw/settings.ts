/** The settings that the configuration, a test and a step each inherit and can override. */
import { boolean, record } from '@naru/testing-core/calls';
import type { PropagationPolicy } from '../steps/model.ts';
import { records, string } from '../test-files/fields.ts';
import { compiler, duration, msOf, propagationPolicy, type Reader } from './reader.ts';

type Timeout = 'apply' | 'assert' | 'cleanup' | 'delete' | 'error' | 'exec';

/** An operation as it is written, and the reader of its file. */
export interface Entry {
  readonly value: object;
  readonly reader: Reader;
}

export interface Settings {
  readonly timeoutsMs: Readonly<Record<Timeout, number>>;
  readonly template: boolean;
  readonly skipDelete: boolean;
  readonly propagationPolicy: PropagationPolicy;
  /** Those of all levels. They are read for each step, with its settings. */
  readonly catch: readonly Entry[];
  /** 0 leaves the pods' own. */
  readonly gracePeriodMs: number;
  readonly cleanupDelayMs: number;
}

export interface StepSettingFields {
  readonly timeouts: object;
  readonly template: boolean;
  readonly skipDelete: boolean;
  readonly deletionPropagationPolicy: PropagationPolicy;
  readonly catch: readonly object[];
  readonly compiler: string;
}

export interface TestSettingFields extends StepSettingFields {
  readonly forceTerminationGracePeriod: string;
  readonly delayBeforeCleanup: string;
  readonly namespace: string;
  readonly namespaceTemplate: object;
  readonly namespaceTemplateCompiler: string;
}

export const stepSettingRules = {
  timeouts: record,
  template: boolean,
  skipDelete: boolean,
  deletionPropagationPolicy: propagationPolicy,
  catch: records,
  compiler,
};
export const testSettingRules = {
  ...stepSettingRules,
  forceTerminationGracePeriod: duration,
  delayBeforeCleanup: duration,
  namespace: string,
  namespaceTemplate: record,
  namespaceTemplateCompiler: compiler,
};
const timeoutRules = {
  apply: duration,
  assert: duration,
  cleanup: duration,
  delete: duration,
  error: duration,
  exec: duration,
};

export const defaultSettings: Settings = {
  timeoutsMs: { apply: 5000, assert: 30_000, cleanup: 30_000, delete: 15_000, error: 30_000, exec: 5000 },
  template: true,
  skipDelete: false,
  propagationPolicy: 'Background',
  catch: [],
  gracePeriodMs: 0,
  cleanupDelayMs: 0,
};

export const entriesIn = (reader: Reader, values: readonly object[] = []): Entry[] =>
  values.map((value) => ({ value, reader }));

export function override(outer: Settings, fields: Partial<TestSettingFields>, reader: Reader): Settings {
  const timeouts = Object.entries(reader.fields<Record<Timeout, string>>('timeouts', fields.timeouts, timeoutRules));
  return {
    timeoutsMs: { ...outer.timeoutsMs, ...Object.fromEntries(timeouts.map(([name, text]) => [name, msOf(text)])) },
    template: fields.template ?? outer.template,
    skipDelete: fields.skipDelete ?? outer.skipDelete,
    propagationPolicy: fields.deletionPropagationPolicy ?? outer.propagationPolicy,
    catch: [...outer.catch, ...entriesIn(reader, fields.catch)],
    gracePeriodMs: msOf(fields.forceTerminationGracePeriod) ?? outer.gracePeriodMs,
    cleanupDelayMs: msOf(fields.delayBeforeCleanup) ?? outer.cleanupDelayMs,
  };
}
