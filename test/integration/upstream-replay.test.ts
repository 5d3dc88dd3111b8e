// The small comparisons with upstream's recorded answers. They share a file to load the API server once.
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { allocationComparison } from '../interop/allocation/allocation-comparison.ts';
import { replay } from '../interop/comparison.ts';
import { admissionComparison } from '../interop/differential/admission-comparison.ts';
import { celCostsComparison } from '../interop/differential/cel-costs-comparison.ts';
import { celTypesComparison } from '../interop/differential/cel-types-comparison.ts';
import { crdStorageComparison } from '../interop/differential/crd-storage-comparison.ts';
import { manifestsComparison } from '../interop/differential/manifests-comparison.ts';
import { responsesComparison } from '../interop/http-responses/responses-comparison.ts';
import { ingressComparison } from '../interop/ingress/ingress-comparison.ts';
import { formatRecording, parseRecording } from '../interop/recording.ts';

await t.test('webhooks and policies see the requests recorded from kube-apiserver 1.34', slow, async (t) => {
  await replay(t, admissionComparison);
});

await t.test('custom resources are converted and stored as recorded from kube-apiserver 1.34', slow, async (t) => {
  await replay(t, crdStorageComparison);
});

await t.test('CRD rules are type-checked as recorded from kube-apiserver 1.34', slow, async (t) => {
  await replay(t, celTypesComparison);
});

await t.test('devices are allocated as recorded from kube-scheduler 1.34', slow, async (t) => {
  await replay(t, allocationComparison);
});

await t.test('the cost of CRD rules is estimated as recorded from kube-apiserver 1.34', slow, async (t) => {
  await replay(t, celCostsComparison());
});

await t.test("a test cluster's apply() reads manifests as recorded from kubectl 1.34", slow, async (t) => {
  await replay(t, manifestsComparison);
});

await t.test(
  'the ingress forwards as recorded from nginx and HAProxy, except for the listed differences',
  slow,
  async (t) => {
    await replay(t, ingressComparison);
  },
);

await t.test("responses of users' programs are read as recorded from Go's client", async (t) => {
  await replay(t, responsesComparison);
});

await t.test('a recording returns its answers only for the requests that were recorded', async (t) => {
  const [a, b] = [
    { name: 'a', path: '/a' },
    { name: 'b', path: '/b' },
  ];
  const repeated = { text: '#a text that is long enough to be shared', empty: null };
  const answers = [{ repeated, id: '#1' }, [repeated, '##']];
  const text = formatRecording([a, b], answers);
  t.equal(text.split(repeated.text).length, 2, 'a repeated value is stored once');
  t.equal(formatRecording([a, b], [{ id: '#1', repeated }, answers[1]]), text, 'the order of keys has no effect');
  t.strictSame(parseRecording(text, [a, b], 'REMEDY'), answers);
  const changed = { ...b, path: '/c' };
  t.throws(() => parseRecording(text, [a, changed], 'REMEDY'), /changed since it was recorded: b\nREMEDY$/u);
  t.throws(() => parseRecording(text, [a, b, { name: 'c' }], 'REMEDY'), /not recorded: c\nREMEDY$/u);
  t.throws(() => parseRecording(text, [a], 'REMEDY'), /no longer sent: b\nREMEDY$/u);
  t.throws(() => formatRecording([a, a], answers), /names must be unique/u);
});
