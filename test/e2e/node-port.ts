import { LOOPBACK_BLOCKS } from '../../packages/naru/src/nodes/loopback-nodes.ts';
import { PORTS_PER_CLUSTER } from '../../packages/naru/src/spec/ports.ts';

/**
 * A NodePort that belongs to a reserved port base, since all clusters serve NodePorts on 127.0.0.1. It lies below the examples'
 * 30080, in the band that the API server allocates from last.
 */
export function nodePortOf(portBase: number): number {
  return 30_000 + (Math.floor(portBase / PORTS_PER_CLUSTER) % LOOPBACK_BLOCKS);
}
