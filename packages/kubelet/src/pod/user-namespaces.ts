import { randomInt } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurablySync } from '@naru/component';
import type { IDMapping, UserNamespace } from '../runtime-service.ts';

/** Upstream's idsPerPod. */
const IDS_PER_POD = 65_536;
/** All ranges but the first, whose users are the node's own, and the last, which has the ID that the kernel takes for none. */
const RANGES = 2 ** 32 / IDS_PER_POD - 2;
/** In each pod's folder, as upstream. */
const FILE = 'userns';

interface Mappings {
  readonly uidMappings: readonly IDMapping[];
  readonly gidMappings: readonly IDMapping[];
}

/**
 * Who the users of a pod with `hostUsers: false` are on the node: a range of IDs that no other pod has. It is on disk, where the next
 * kubelet finds it, and free again when the pod's folder is gone.
 * @throws Error when none is left
 */
export function userNamespaceOf(podsDir: string, podUid: string): UserNamespace {
  const { uidMappings, gidMappings } = readMappings(podsDir, podUid) ?? allocateRange(podsDir, podUid);
  return { mode: 'POD', uids: uidMappings, gids: gidMappings };
}

function allocateRange(podsDir: string, podUid: string): Mappings {
  const taken = new Set(
    readdirSync(podsDir).flatMap((each) => readMappings(podsDir, each)?.uidMappings.map(({ hostId }) => hostId)),
  );
  // Kubelets that share a machine do not know each other's: they rarely begin at the same one.
  const start = randomInt(RANGES);
  for (let i = 0; i < RANGES; i++) {
    const hostId = (((start + i) % RANGES) + 1) * IDS_PER_POD;
    if (taken.has(hostId)) continue;
    const mappings = [{ hostId, containerId: 0, length: IDS_PER_POD }];
    const given = { uidMappings: mappings, gidMappings: mappings };
    const dir = join(podsDir, podUid);
    mkdirSync(dir, { recursive: true });
    writeDurablySync(join(dir, FILE), JSON.stringify(given));
    return given;
  }
  throw new Error('could not find an empty slot to allocate a user namespace');
}

const areRanges = (mappings: readonly IDMapping[]): boolean =>
  mappings.length > 0 &&
  mappings.every(({ hostId, containerId, length }) => [hostId, containerId, length].every(Number.isSafeInteger));

/** Undefined if the record is missing or damaged. The pod can take another range, since its volumes are mounted with ID mapping. */
function readMappings(podsDir: string, podUid: string): Mappings | undefined {
  try {
    const found = JSON.parse(readFileSync(join(podsDir, podUid, FILE), 'utf8')) as Mappings;
    return areRanges(found.uidMappings) && areRanges(found.gidMappings) ? found : undefined;
  } catch {
    return undefined;
  }
}
