import type { Difference } from './compare.ts';

/** A permitted difference, with its location and reason. A rule that matches nothing fails the test. */
export interface KnownDifference {
  readonly reason: string;
  /**
   * `newer`: the version that naru serves responds like naru, and the oracle does not. `go`: an effect of Go's types, decoders or printers.
   * `choice`: naru differs on purpose. `lacking`: naru should respond like upstream.
   */
  readonly why: 'newer' | 'go' | 'choice' | 'lacking';
  /** Matches the name of the request. Default: all. */
  readonly request?: RegExp;
  /** Matches the place. */
  readonly at: RegExp;
  /** Match each server's value, as JSON. */
  readonly ours?: RegExp;
  readonly upstream?: RegExp;
  /** The difference depends on timing or map order, so the rule may match nothing. The corpus does not record such places. */
  readonly sometimes?: true;
}

/** The key of a difference in `singleDifferences`. */
export function placeOf({ request, at }: Difference): string {
  return `${request} @ ${at.replaceAll(/\[\d+\]/gu, '[]')}`;
}

export function explains(rule: KnownDifference, difference: Difference): boolean {
  return (
    (rule.request?.test(difference.request) ?? true) &&
    rule.at.test(difference.at) &&
    (rule.ours?.test(JSON.stringify(difference.ours ?? null)) ?? true) &&
    (rule.upstream?.test(JSON.stringify(difference.upstream ?? null)) ?? true)
  );
}
