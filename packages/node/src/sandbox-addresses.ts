/**
 * The file through which the kubelet tells its node's kube-proxy the addresses of new sandboxes, before the pods' statuses have
 * them. It lies beside the NetworkPolicy state file, whose path the functions take.
 */
import { mkdirSync, readFileSync, renameSync, watch, writeFileSync, type FSWatcher } from 'node:fs';
import { basename, dirname } from 'node:path';

/** An entry is needed only until its pod's status has the address, so the oldest ones are dropped. */
const ENTRIES_MAX = 256;

const pathOf = (stateFile: string): string => `${stateFile}.sandboxes`;

/** Addresses by pod UID, oldest first; none if the file is missing or malformed. In the file, a comma separates a pod's addresses. */
export function readSandboxAddresses(stateFile: string): ReadonlyMap<string, readonly string[]> {
  try {
    const entries = Object.entries(JSON.parse(readFileSync(pathOf(stateFile), 'utf8')) as Record<string, unknown>);
    return new Map(entries.flatMap(([uid, text]) => (typeof text === 'string' ? [[uid, text.split(',')]] : [])));
  } catch {
    return new Map();
  }
}

/** Records a pod's addresses, and drops any former pod that had one. Synchronous, so that concurrent pods lose no entry. */
export function recordSandboxAddress(stateFile: string, podUid: string, ...addresses: readonly string[]): void {
  const known = readSandboxAddresses(stateFile);
  if (known.get(podUid)?.join() === addresses.join()) return;
  const others = [...known].filter(([uid, own]) => uid !== podUid && !own.some((each) => addresses.includes(each)));
  const entries = [...others, [podUid, addresses] as const].slice(-ENTRIES_MAX).map(([uid, own]) => [uid, own.join()]);
  const path = pathOf(stateFile);
  writeFileSync(`${path}.new`, JSON.stringify(Object.fromEntries(entries)), { mode: 0o644 });
  renameSync(`${path}.new`, path);
}

/** Calls `onChange` after each change, until `signal` aborts. @throws Error if the directory cannot be watched */
export function watchSandboxAddresses(stateFile: string, onChange: () => void, signal: AbortSignal): FSWatcher {
  const path = pathOf(stateFile);
  mkdirSync(dirname(path), { recursive: true, mode: 0o711 });
  return watch(dirname(path), { signal, persistent: false }, (_event, name) => {
    if (name === basename(path)) onChange();
  });
}
