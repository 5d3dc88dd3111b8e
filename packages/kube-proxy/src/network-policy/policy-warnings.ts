import { networkPolicies, type NetworkPolicy } from '@naru/api';
import type { EventRecorder, InformerFactory } from '@naru/client';

/** Records a warning event on each NetworkPolicy, saying that this node does not enforce it. */
export function warnOfUnenforcedPolicies(options: {
  readonly informers: InformerFactory;
  readonly recorder: EventRecorder;
  readonly nodeName: string;
  /** Why policies are not enforced; included in the event message. */
  readonly reason: string;
  readonly signal: AbortSignal;
}): void {
  const { informers, recorder, nodeName, reason, signal } = options;
  const warn = (policy: NetworkPolicy): void => {
    if (signal.aborted) return;
    const message = `node ${nodeName} does not enforce network policies: ${reason}`;
    recorder.event(policy, { type: 'Warning', reason: 'NetworkPolicyNotEnforced', message });
  };
  informers.informer(networkPolicies).addHandlers({ added: warn });
}
