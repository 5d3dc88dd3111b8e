import t from '@naru/testkit/tap';
import { BoundedMap } from '../src/index.ts';

await t.test('a full map evicts the key that was set the longest ago', async (t) => {
  const evicted: number[] = [];
  const map = new BoundedMap<string, number>(2, (value) => evicted.push(value));
  map.set('a', 1).set('b', 2).set('a', 3);
  t.same(evicted, [], 'replacing a value evicts nothing');
  t.equal(map.get('b'), 2);
  map.set('c', 4);
  t.same([...map.keys()], ['a', 'c'], 'reading a key does not renew it');
  map.delete('a');
  map.set('d', 5);
  t.same([...map.values()], [4, 5]);
  t.same(evicted, [2]);
});
