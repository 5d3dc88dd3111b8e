import type { Pod, Stored } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { containersOf, readLogTail } from '../src/pod-log.ts';
import type { LogTail } from '../src/protocol.ts';

async function tailOf(lines: readonly string[]): Promise<LogTail> {
  await using api = new FakeApiServer();
  await using client = new RestClient(api.access);
  api.reactor = ({ query }, response) => {
    const tail = lines.slice(-Number(query.get('tailLines'))).map((each) => `${each}\n`);
    response.end(tail.join('').slice(0, Number(query.get('limitBytes'))));
    return true;
  };
  return await readLogTail(client, { metadata: { namespace: 'default', name: 'web' } } as Stored, 'app');
}

const numbered = (count: number, length: number): string[] =>
  Array.from({ length: count }, (_, i) => String(i + 1).padStart(length));

await t.test('a log that exceeds a limit keeps its last lines', async (t) => {
  for (const [length, shown] of [
    [10, 200],
    [2000, 100],
  ] as const) {
    const lines = numbered(300, length);
    t.strictSame(await tailOf(lines), { text: `${lines.slice(-shown).join('\n')}\n`, isCut: false });
  }
  const { text, isCut } = await tailOf(numbered(2, 300_000));
  t.strictSame([text.length, isCut], [256 * 1024, true], 'a single line that is too long is cut');
});

await t.test('color codes are removed from a log', async (t) => {
  t.equal((await tailOf(['\u001B[1;31merror\u001B[0m [ok]\u001B[K'])).text, 'error [ok]\n');
});

await t.test('the default container is the annotated one, or else the first regular one', async (t) => {
  const spec = { initContainers: [{ name: 'init' }], containers: [{ name: 'proxy' }, { name: 'app' }] };
  for (const [annotated, expected] of [
    [undefined, ['proxy', 'init', 'app']],
    ['app', ['app', 'init', 'proxy']],
    ['absent', ['proxy', 'init', 'app']],
  ] as const) {
    const annotations = annotated === undefined ? {} : { 'kubectl.kubernetes.io/default-container': annotated };
    t.strictSame(containersOf({ metadata: { annotations }, spec } as Pod), expected);
  }
});
