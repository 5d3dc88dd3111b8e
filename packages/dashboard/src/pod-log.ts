/** The end of a container's log. */
import { allContainers, namespaceOf, pathOf, pods, wellKnownAnnotations, type Pod, type Stored } from '@naru/api';
import type { Client } from '@naru/client';
import type { LogTail } from './protocol.ts';

const LINES_MAX = 200;
const BYTES_MAX = 256 * 1024;

/** ECMA-48 control sequences, which set colors and move the cursor. */
// oxlint-disable-next-line no-control-regex -- They start with ESC.
const controlSequence = /\u001B\[[0-?]*[ -/]*[@-~]/gu;

/** The names of a pod's containers. The first is kubectl's default: the one that the annotation names, or the first regular one. */
export function containersOf({ metadata, spec }: Pod): string[] {
  const names = allContainers(spec).map(({ name }) => name);
  const annotated = metadata.annotations?.[wellKnownAnnotations.defaultContainer];
  const first = names.find((each) => each === annotated) ?? spec?.containers[0]?.name;
  return names.toSorted((a, b) => Number(b === first) - Number(a === first));
}

export async function readLogTail(client: Client, pod: Stored, container: string): Promise<LogTail> {
  const path = pathOf(pods, { namespace: namespaceOf(pod), name: pod.metadata.name, subresource: 'log' });
  // limitBytes drops the newest lines, so ask for fewer lines until they fit.
  for (let lines = LINES_MAX; ; lines = Math.floor(lines / 2)) {
    const query = `container=${container}&tailLines=${lines}&limitBytes=${BYTES_MAX}`;
    const text = (await client.raw('GET', `${path}?${query}`)) as string;
    const isCut = Buffer.byteLength(text) >= BYTES_MAX;
    if (!isCut || lines === 1) return { text: text.replaceAll(controlSequence, ''), isCut };
  }
}
