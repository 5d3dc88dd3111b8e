/** Turns the devices that the search has picked into a claim's `status.allocation`. */
import { equalJson, type DeviceClass, type Model, type NodeSelectorTerm, type ResourceClaim } from '@naru/api';
import type { Amounts } from './capacity.ts';
import type { PoolDevice } from './pool.ts';
import { appliesTo, type Alternative } from './requests.ts';

export type Allocation = Model<'V1AllocationResult'>;
export type DeviceResult = Model<'V1DeviceRequestAllocationResult'>;

export interface Choice {
  readonly target: PoolDevice;
  readonly alternative: Alternative;
  readonly deviceClass: DeviceClass;
  /** Set if the device allows multiple allocations. */
  readonly share: Amounts | undefined;
}

function resultOf({ target: { pool, device }, alternative, share }: Choice, uuid: () => string): DeviceResult {
  const { bindingConditions, bindingFailureConditions = [] } = device;
  return {
    request: alternative.name,
    driver: pool.driver,
    pool: pool.name,
    device: device.name,
    ...(alternative.adminAccess === true && { adminAccess: true }),
    ...(alternative.tolerations && { tolerations: alternative.tolerations }),
    ...(bindingConditions && { bindingConditions, bindingFailureConditions }),
    ...(share && { shareID: uuid(), consumedCapacity: share }),
  };
}

/** The configuration of each class that is used, and then the claim's own. */
function configOf(claim: ResourceClaim, choices: readonly Choice[]): Model<'V1DeviceAllocationConfiguration'>[] {
  const chosen = [...new Map(choices.map((each) => [each.alternative, each])).values()];
  const ofClasses = [...Map.groupBy(chosen, ({ deviceClass }) => deviceClass)].flatMap(([{ spec }, users]) =>
    (spec.config ?? []).map((config) => ({
      ...config,
      source: 'FromClass',
      // Without requests, a configuration applies to all.
      ...(users.length < chosen.length && { requests: users.map(({ alternative }) => alternative.name) }),
    })),
  );
  const ofClaim = (claim.spec.devices?.config ?? [])
    .filter(({ requests }) => requests === undefined || chosen.some((each) => appliesTo(requests, each.alternative)))
    .map((config) => ({ ...config, source: 'FromClaim' }));
  return [...ofClasses, ...ofClaim];
}

/** The nodes that can reach all the devices; undefined if all nodes can. */
function termOf(choices: readonly Choice[], nodeName: string): NodeSelectorTerm | undefined {
  if (choices.some(({ target }) => target.nodes.nodeName !== undefined || target.device.bindsToNode === true))
    return { matchFields: [{ key: 'metadata.name', operator: 'In', values: [nodeName] }] };
  // The selector of a slice or a device has only one term.
  const terms = choices.flatMap(({ target }) => target.nodes.nodeSelector?.nodeSelectorTerms ?? []);
  if (terms.length === 0) return undefined;
  const merged = (field: keyof NodeSelectorTerm) => {
    const all = terms.flatMap((term) => term[field] ?? []);
    const distinct = all.filter((each, i) => all.findIndex((other) => equalJson(each, other)) === i);
    return distinct.length === 0 ? {} : { [field]: distinct };
  };
  return { ...merged('matchExpressions'), ...merged('matchFields') };
}

export function allocationOf(
  claim: ResourceClaim,
  choices: readonly Choice[],
  { nodeName, uuid }: { readonly nodeName: string; readonly uuid: () => string },
): Allocation {
  const [config, term] = [configOf(claim, choices), termOf(choices, nodeName)];
  return {
    devices: { results: choices.map((each) => resultOf(each, uuid)), ...(config.length > 0 && { config }) },
    ...(term && { nodeSelector: { nodeSelectorTerms: [term] } }),
  };
}
