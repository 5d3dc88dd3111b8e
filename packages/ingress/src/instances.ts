import { isJsonObject } from '@naru/api';
import { InstanceRegistry, type InstanceRegistryOptions } from '@naru/client';
import { ingressService, type PublishedAddress } from './plan/published-addresses.ts';

/** The details that a proxy publishes to its peers. */
export interface ProxyDetails {
  /** Its addresses in the status of Ingresses; the first is also that of Gateways. Empty if it writes no status. */
  readonly published: readonly PublishedAddress[];
  /** The addresses at which it serves the ports that Gateways share with Ingresses. */
  readonly shared: readonly string[];
  /** The addresses that it listens on with port 80 or 443, as HOST:PORT. */
  readonly standardPorts: readonly string[];
}

const isStrings = (value: unknown): boolean => Array.isArray(value) && value.every((each) => typeof each === 'string');
const isAddress = (value: unknown): boolean =>
  isJsonObject(value) && typeof value['ip'] === 'string' && isJsonObject(value['ports']);

function isDetails(value: unknown): value is ProxyDetails {
  if (!isJsonObject(value)) return false;
  const { published, shared, standardPorts } = value;
  return Array.isArray(published) && published.every(isAddress) && isStrings(shared) && isStrings(standardPorts);
}

/** The live proxies of the cluster. */
export class ProxyInstances extends InstanceRegistry<ProxyDetails> {
  constructor(options: Omit<InstanceRegistryOptions<ProxyDetails>, 'lease' | 'isDetails'>) {
    super({ ...options, lease: ingressService, isDetails });
  }

  /** Whether this proxy writes the objects that all have in common. The oldest one that publishes an address does. */
  get isLeader(): boolean {
    const { active } = this;
    return (active.find(({ details }) => details.published.length > 0) ?? active[0])?.id === this.id;
  }

  /** Sorted by address, so that a restart does not reorder a status. */
  get details(): readonly ProxyDetails[] {
    return this.active.toSorted((a, b) => (a.address < b.address ? -1 : 1)).map(({ details }) => details);
  }

  /** The addresses for the status of Ingresses. */
  get published(): readonly PublishedAddress[] {
    return [...new Map(this.details.flatMap(({ published }) => published).map((each) => [each.ip, each])).values()];
  }
}
