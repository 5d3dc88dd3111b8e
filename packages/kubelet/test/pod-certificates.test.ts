// The refresh of a pod certificate, on a virtual clock.
import { formatTime, podCertificateRequests, serviceAccounts, type Pod, type Stored } from '@naru/api';
import { RestClient } from '@naru/client';
import { encodePem, silentLogger } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { PodCertificates } from '../src/volume/pod-certificates.ts';

const MINUTE_MS = 60_000;
const namespace = 'default';
const pod = { metadata: { name: 'p', namespace, uid: 'u' }, spec: { containers: [] } } as unknown as Stored<Pod>;

await t.test('a certificate is kept until its refresh is answered, and a lost request is repeated', async (t) => {
  const clock = new VirtualClock();
  await using server = new FakeApiServer({ clock });
  await using client = new RestClient(server.access);
  await client.create(serviceAccounts, {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'default', namespace },
  });
  const reasons: string[] = [];
  const certificates = new PodCertificates({
    client,
    clock,
    random: () => 0,
    logger: silentLogger(),
    signal: new AbortController().signal,
    onChange: () => undefined,
    nodeName: 'n',
    node: () => ({ apiVersion: 'v1', kind: 'Node', metadata: { uid: 'n' } }),
    recorder: { event: (_object, { reason }) => void reasons.push(reason) },
  });
  const current = async () => {
    await settle();
    return await certificates.credentials(pod, 'v/0', { signerName: 'a.example/b', keyType: 'ED25519' });
  };
  /** Deletes all requests, as the cleaner does, after issuing this chain. @returns their number */
  const sign = async (chain?: string): Promise<number> => {
    const { items } = await client.list(podCertificateRequests, { namespace });
    for (const { metadata } of items) {
      const status = {
        conditions: [{ type: 'Issued', status: 'True' }],
        certificateChain: chain,
        beginRefreshAt: formatTime(clock.now() + 30 * MINUTE_MS),
        notAfter: formatTime(clock.now() + 60 * MINUTE_MS),
      };
      if (chain !== undefined) {
        await client.patch(
          podCertificateRequests,
          metadata.name,
          'merge',
          { status },
          { namespace, subresource: 'status' },
        );
        await current();
      }
      await client.delete(podCertificateRequests, metadata.name, { namespace });
    }
    return items.length;
  };
  const [one, two] = ['one', 'two'].map((text) => encodePem({ type: 'CERTIFICATE', bytes: Buffer.from(text) }));

  for (let i = 0; i < 2; i++) await t.rejects(current(), { message: 'credential bundle is not issued yet' });
  t.equal(await sign(one), 1, 'one request for both attempts');
  const first = await current();
  t.equal(first.chain, one);
  t.equal(certificates.refreshAt('u'), clock.now() + 30 * MINUTE_MS);

  await clock.advance(30 * MINUTE_MS);
  t.equal(await current(), first);
  t.equal(await sign(), 1);
  await clock.advance(31 * MINUTE_MS);
  for (let i = 0; i < 2; i++) t.equal(await current(), first);
  t.same(reasons, ['CertificateOverdueForRefresh', 'CertificateExpired']);
  t.equal(await sign(two), 1);
  const second = await current();
  t.equal(second.chain, two);
  t.not(second.key, first.key);
  await certificates.forget('u');
  t.equal(certificates.refreshAt('u'), undefined);
});
