import t from '@naru/testkit/tap';
import { formatPath, overlaps, possibleChanges, withChanges, type Schema } from '../src/samples/changes.ts';

const schema: Schema = {
  properties: {
    spec: {
      required: ['image', 'ports'],
      properties: {
        image: { type: 'string' },
        replicas: { type: 'integer' },
        timeout: { type: 'integer' },
        paused: { type: 'boolean' },
        debug: { type: 'boolean' },
        mode: { type: 'string', enum: ['', 'fast', 'safe'] },
        ports: { items: { required: ['port'], properties: { port: { type: 'integer' }, name: { type: 'string' } } } },
      },
    },
  },
};
const sample = {
  metadata: { name: 'a', generation: 1 },
  spec: { image: 'a', paused: false, ports: [{ port: 80, name: 'a' }, { port: 81 }] },
};
const changes = possibleChanges(sample, { ...sample, spec: { ...sample.spec, mode: 'fast' } }, schema);

await t.test("a sample's own fields, its defaults and its unset counts and switches can change", async (t) => {
  t.strictSame(
    changes.map(({ type, path, value }) => [type, formatPath(path), value]),
    [
      ['increase', 'spec.ports[0].port', 81],
      ['remove', 'spec.ports[0].name', undefined],
      ['increase', 'spec.replicas', 2],
      ['switch', 'spec.mode', 'safe'],
      ['switch', 'spec.debug', true],
    ],
  );
  t.strictSame(withChanges(sample, changes).spec, {
    ...sample.spec,
    ports: [{ port: 81 }, { port: 81 }],
    replicas: 2,
    mode: 'safe',
    debug: true,
  });
});

await t.test('without a schema or a spec, only what is known changes', async (t) => {
  const free = { spec: { size: 1, lit: true, note: 'a' } };
  t.strictSame(withChanges(free, possibleChanges(free, free, {})), { spec: { size: 2, lit: false, note: 'a' } });
  t.strictSame(withChanges({}, possibleChanges({}, {}, schema)), { spec: { replicas: 2, debug: true } });
});

await t.test('a change overlaps those above and below its field', async (t) => {
  const at = (...path: readonly (string | number)[]) => ({ type: 'remove', path, value: undefined }) as const;
  t.strictSame(
    [at('a'), at('a', 0, 'b'), at('a', 0, 'c'), at('b')].map((each) => overlaps(at('a', 0, 'b'), each)),
    [true, true, false, false],
  );
});
