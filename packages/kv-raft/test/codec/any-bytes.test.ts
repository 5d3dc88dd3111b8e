import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import fc from 'fast-check';
import { DecodeError } from '../../src/codec/bytes.ts';
import { readItems } from '../../src/wal/record.ts';

await t.test('arbitrary bytes decode to WAL items or throw a DecodeError', (t) => {
  const decodes = (bytes: Uint8Array): boolean => {
    try {
      readItems(Buffer.from(bytes));
      return true;
    } catch (error) {
      return error instanceof DecodeError;
    }
  };
  const found = fc.check(fc.property(fc.uint8Array({ maxLength: 64 }), decodes), propertyRuns(3000));
  t.notOk(found.failed, Buffer.from(found.counterexample?.[0] ?? []).toString('hex'));
  t.end();
});
