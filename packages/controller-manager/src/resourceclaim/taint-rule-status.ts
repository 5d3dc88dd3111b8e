/** The condition by which a DeviceTaintRule reports its evictions. */
import type { DeviceTaintRule } from '@naru/api';

export interface RuleEffects {
  /** The namespace of each pod that the taint evicts, or would evict with the effect NoExecute. */
  readonly pending: readonly string[];
  readonly evicted: number;
  readonly publishedDevices: number;
  readonly allocatedDevices: number;
}

const count = (n: number, one: string, many = `${one}s`): string => `${n} ${n === 1 ? one : many}`;

function progressOf(effect: string, { pending, evicted, publishedDevices, allocatedDevices }: RuleEffects) {
  const where = `be evicted in ${count(new Set(pending).size, 'namespace', 'different namespaces')}`;
  if (effect === 'None')
    return {
      reason: 'NoEffect',
      sentences: [
        `${count(publishedDevices, 'published device')} selected.`,
        `${count(allocatedDevices, 'allocated device')} selected.`,
        `${count(pending.length, 'pod')} would ${where} if the effect was NoExecute.`,
      ],
    };
  if (effect !== 'NoExecute')
    return { reason: 'OtherEffect', sentences: ['Eviction only happens for the NoExecute effect.'] };
  if (pending.length === 0) return { reason: evicted > 0 ? 'Completed' : 'NotStarted', sentences: [] };
  return {
    reason: 'PodsPendingEviction',
    sentences: [`${count(pending.length, 'pod needs', 'pods need')} to ${where}.`],
  };
}

export function evictionCondition({ metadata, spec }: DeviceTaintRule, effects: RuleEffects) {
  const { reason, sentences } = progressOf(spec.taint.effect, effects);
  const done = effects.evicted > 0 ? [`${count(effects.evicted, 'pod')} evicted since starting the controller.`] : [];
  return {
    type: 'EvictionInProgress',
    status: reason === 'PodsPendingEviction' ? 'True' : 'False',
    reason,
    message: [...sentences, ...done].join(' '),
    observedGeneration: metadata.generation ?? 1,
  };
}
