/** The findings of `naru status`, for the dashboard and the notifications, which ask again and again. */
import { messageOf, type Clock } from '@naru/component';
import type { CommandContext } from '../../base/terminal.ts';
import type { Finding } from '../../health/finding.ts';
import type { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { findingsOf, surveyMachine, type FindingOptions, type ProcessSource } from './findings.ts';

/** A result is reused for this many times as long as its check took, so that large clusters are read less often. */
const REUSE_FACTOR = 200;
const REUSE_MS_MAX = 300_000;

export function newThrottle(clock: Pick<Clock, 'monotonic'>): NonNullable<FindingOptions['throttle']> {
  const results = new Map<string, { readonly found: readonly Finding[]; readonly untilMs: number }>();
  return async (name, check) => {
    const startMs = clock.monotonic();
    const last = results.get(name);
    if (last !== undefined && startMs < last.untilMs) return last.found;
    const found = await check();
    const reuseMs = Math.min(REUSE_MS_MAX, REUSE_FACTOR * (clock.monotonic() - startMs));
    results.set(name, { found, untilMs: startMs + reuseMs });
    return found;
  };
}

interface Subject {
  readonly controlPlane: () => ControlPlane;
  readonly source: () => ProcessSource | Promise<ProcessSource>;
  readonly probe: HealthProbe;
}

/** Does nothing until the result is called. That never throws: a failure is a finding. */
export function repeatedFindings(
  { controlPlane, source, probe }: Subject,
  options: FindingOptions,
  context: CommandContext,
): () => Promise<readonly Finding[]> {
  return async () => {
    const found: Finding[] = [];
    try {
      const survey = await surveyMachine(controlPlane(), await source(), probe);
      for await (const each of findingsOf(survey, options, context)) found.push(each);
    } catch (error) {
      found.push({ level: 'fault', text: `cannot check the cluster: ${messageOf(error)}`, hidesOthers: true });
    }
    return found;
  };
}
