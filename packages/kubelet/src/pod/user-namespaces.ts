import { randomInt } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurablySync } from '@naru/component';
import type { IDMapping, UserNamespace } from '../runtime-service.ts';

/** Upstream's idsPerPod. */
const IDS_PER_POD = 65_536;
/** The number of usable ID ranges. The first range belongs to the host, and the last contains the kernel's invalid ID. */
const RANGES = 2 ** 32 / IDS_PER_POD - 2;
/** The file in each pod's directory that records its mappings, as upstream. */
const FILE = 'userns';

interface Mappings {
  readonly uidMappings: readonly IDMapping[];
  readonly gidMappings: readonly IDMapping[];
}

/**
 * Returns the user namespace of a pod with `hostUsers: false`, allocating a range of host IDs that no other pod has. The range is
 * recorded in the pod's directory, so it survives kubelet restarts and is freed with that directory.
 * @throws Error if no range is free
 */
export function userNamespaceOf(podsDir: string, podUid: string): UserNamespace {
  const { uidMappings, gidMappings } = readMappings(podsDir, podUid) ?? allocateRange(podsDir, podUid);
  return { mode: 'POD', uids: uidMappings, gids: gidMappings };
}

function allocateRange(podsDir: string, podUid: string): Mappings {
  const taken = new Set(
    readdirSync(podsDir).flatMap((each) => readMappings(podsDir, each)?.uidMappings.map(({ hostId }) => hostId)),
  );
  // Kubelets on one machine cannot see each other's ranges, so a random start makes collisions unlikely.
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

/** Undefined if the record is missing or damaged. The pod can then take another range, since its mounts are ID-mapped. */
function readMappings(podsDir: string, podUid: string): Mappings | undefined {
  try {
    const found = JSON.parse(readFileSync(join(podsDir, podUid, FILE), 'utf8')) as Mappings;
    return areRanges(found.uidMappings) && areRanges(found.gidMappings) ? found : undefined;
  } catch {
    return undefined;
  }
}
