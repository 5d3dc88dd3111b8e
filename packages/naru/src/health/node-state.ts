/** Describes the problems of nodes, for `naru status` and `naru up`. */
import { describeUnenforcedPolicies, findCondition, isFakeNode, type Node } from '@naru/api';
import { shortList } from '../base/terminal.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { KUBELET_PORT } from '../spec/ports.ts';
import { registeredNodes } from '../spec/process-spec.ts';
import { faults, type Finding } from './finding.ts';
import type { HealthProbe } from './health-probe.ts';

const pressures = {
  DiskPressure: 'disk space',
  MemoryPressure: 'memory',
  PIDPressure: 'process IDs',
} as const;

function problemsOf({ status }: Node): readonly string[] {
  const ready = findCondition(status?.conditions, 'Ready');
  const scarce = Object.entries(pressures).filter(
    ([type]) => findCondition(status?.conditions, type)?.status === 'True',
  );
  return [
    ...(ready?.status === 'True' ? [] : [`NotReady: ${ready?.message ?? 'no kubelet has reported'}`]),
    ...scarce.map(([type, what]) => `short of ${what} (${type}): new pods wait, and running ones may be evicted`),
  ];
}

/** One line for each problem in the nodes' conditions, with the nodes that have it. */
export const describeConditions = (nodes: readonly Node[]): readonly string[] =>
  conditionFaults(nodes).map(({ text }) => text);

function conditionFaults(nodes: readonly Node[]): readonly Finding[] {
  const found = nodes.flatMap((node) =>
    problemsOf(node).map((problem) => ({ problem, name: node.metadata.name ?? '' })),
  );
  return Array.from(
    Map.groupBy(found, ({ problem }) => problem),
    ([problem, own]): Finding => ({
      level: 'fault',
      text: `${shortList(own.map(({ name }) => name))} ${own.length === 1 ? 'is' : 'are'} ${problem}`,
      parts: own.flatMap(({ name }) => faults(`${name} is ${problem}`)),
    }),
  );
}

/**
 * Describes the nodes that are NotReady or under pressure, and the kubelets on other machines that the API server cannot reach.
 * @param shown the nodes whose state the caller has already checked
 */
export async function describeNodes(
  { processes, expectsJoinedNodes }: ControlPlane,
  probe: Pick<HealthProbe, 'whyUnreachable'>,
  nodes: readonly Node[],
  shown: readonly { readonly name: string; readonly role: string }[] = [],
): Promise<readonly Finding[]> {
  const local = new Set([
    ...processes.flatMap(registeredNodes),
    ...shown.flatMap(({ name, role }) => (role === 'node' ? name : [])),
  ]);
  const remote = nodes.filter(
    (each) =>
      expectsJoinedNodes && !local.has(each.metadata.name ?? '') && !isFakeNode(each) && problemsOf(each).length === 0,
  );
  const unreachable = remote.map(async (node) => {
    const failure = await probe.whyUnreachable(node);
    const effect = `\`kubectl logs\` and \`exec\` need its port ${KUBELET_PORT}/tcp; check its firewall`;
    return failure === undefined ? [] : [`${node.metadata.name}: ${failure}. ${effect}`];
  });
  return [...conditionFaults(nodes), ...faults(...(await Promise.all(unreachable)).flat())];
}

/** Warnings about nodes that are Ready, but take no pods. */
export async function pressureWarnings(probe: Pick<HealthProbe, 'listNodes'>): Promise<readonly string[]> {
  const nodes = await probe.listNodes().catch(() => []);
  const ready = nodes.filter(({ status }) => findCondition(status?.conditions, 'Ready')?.status === 'True');
  return describeConditions(ready).map((line) => `warning: ${line}`);
}

/** Warnings about nodes that do not enforce NetworkPolicies, if the cluster has any. */
export async function policyWarnings(
  probe: Pick<HealthProbe, 'listNodes' | 'hasNetworkPolicies'>,
): Promise<readonly string[]> {
  const nodes = (await probe.hasNetworkPolicies().catch(() => false)) ? await probe.listNodes().catch(() => []) : [];
  return describeUnenforcedPolicies(nodes).map((line) => `warning: ${line}`);
}
