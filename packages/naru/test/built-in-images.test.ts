import { json } from 'node:stream/consumers';
import { Readable } from 'node:stream';
import t from '@naru/testkit/tap';
import { tarEntries } from '../src/base/tar-entries.ts';
import { builtInImages, imageArchitecture } from '../src/host/images/built-in-images.ts';

/** The short IDs. With new ones, every node keeps the old images as untagged ones, and digests in manifests stop working. */
const ids: Readonly<Record<string, readonly string[]>> = {
  amd64: ['pause:1 98de7440458d', 'hello:1 57efb5727111', 'hello:2 b61828b6b948', 'hello:3 4a19228a31ba'],
  arm64: ['pause:1 7c2b5547192c', 'hello:1 4a927bfb2a5f', 'hello:2 7340dae7a00a', 'hello:3 4a8c07d2f858'],
};

await t.test('the built-in images keep their IDs', async (t) => {
  let images: readonly { readonly Config: string; readonly RepoTags: readonly string[] }[] = [];
  for await (const entry of await tarEntries(Readable.from([await builtInImages()])))
    if (entry.header.name === 'manifest.json') images = (await json(entry as AsyncIterable<Buffer>)) as typeof images;
    else entry.resume();
  t.strictSame(
    images.map(({ Config, RepoTags }) => `${RepoTags.join()} ${Config.slice(-64, -52)}`),
    ids[imageArchitecture()]?.map((each) => `naru.dev/${each}`),
  );
});
