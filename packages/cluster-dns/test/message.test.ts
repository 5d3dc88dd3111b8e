// The wire format, checked against dns-packet as an independent implementation.
import assert from 'node:assert';
import packet from 'dns-packet';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { readAnswer, TCP_BYTES, udpBytesMax, writeAnswer, type Answer } from '../src/message/answer.ts';
import { HEADER_BYTES, readQuery, writeQuery } from '../src/message/query.ts';
import { parseName, rcodes, recordTypes, type RecordData } from '../src/message/resource-record.ts';

// Few distinct labels, so that names share suffixes and get compressed.
const name = fc.array(fc.constantFrom('a', 'web', 'svc', '_tcp', 'x'.repeat(50)), { minLength: 1, maxLength: 4 });
const uint16 = fc.nat(0xffff);
const uint32 = fc.nat(0x7fff_ffff);
// No zero groups, so that an address has only one text form.
const ipv6 = fc
  .array(fc.integer({ min: 0x1000, max: 0xffff }), { minLength: 8, maxLength: 8 })
  .map((groups) => groups.map((group) => group.toString(16)).join(':'));
const data = fc.oneof<fc.Arbitrary<RecordData>[]>(
  fc.record({ type: fc.constant('A'), address: fc.ipV4() }),
  fc.record({ type: fc.constant('AAAA'), address: ipv6 }),
  fc.record({ type: fc.constantFrom('CNAME', 'NS', 'PTR'), target: name }),
  fc.record({ type: fc.constant('TXT'), text: fc.string() }),
  fc.record({ type: fc.constant('SRV'), priority: uint16, weight: uint16, port: uint16, target: name }),
  fc.record({
    type: fc.constant('SOA'),
    primary: name,
    mailbox: name,
    serial: uint32,
    refresh: uint32,
    retry: uint32,
    expire: uint32,
    minimum: uint32,
  }),
);
const records = fc.array(fc.record({ name, ttl: uint32, data }), { maxLength: 12 });

/** Record data in dns-packet's representation. */
function oracleData(record: RecordData): unknown {
  if ('address' in record) return record.address;
  if (record.type === 'TXT') return [Buffer.from(record.text)];
  if (record.type === 'SOA') {
    const { serial, refresh, retry, expire, minimum } = record;
    return {
      mname: record.primary.join('.'),
      rname: record.mailbox.join('.'),
      serial,
      refresh,
      retry,
      expire,
      minimum,
    };
  }
  const target = record.target.join('.');
  return record.type === 'SRV'
    ? { priority: record.priority, weight: record.weight, port: record.port, target }
    : target;
}

const oracleRecords = (section: Answer['answers'] = []): unknown[] =>
  section.map((each) => ({
    name: each.name.join('.'),
    type: each.data.type,
    ttl: each.ttl,
    class: 'IN',
    flush: false,
    data: oracleData(each.data),
  }));

function respond(message: Buffer, sections: Partial<Answer>, protocol: 'udp' | 'tcp' = 'udp'): Buffer {
  const query = readQuery(message);
  assert(query !== undefined);
  const bytesMax = protocol === 'udp' ? udpBytesMax(query) : TCP_BYTES;
  return writeAnswer(
    query,
    { rcode: rcodes.noError, authoritative: true, ...sections },
    { bytesMax, recursionAvailable: false },
  );
}

const opt = {
  type: 'OPT',
  name: '.',
  udpPayloadSize: 1232,
  extendedRcode: 0,
  ednsVersion: 0,
  flags: packet.DNSSEC_OK,
  flag_do: true,
} as const;

await t.test('dns-packet decodes our responses to its queries', (t) => {
  const sections = fc.record({ answers: records, authorities: records, additionals: records });
  fc.assert(
    fc.property(uint16, name, sections, (id, labels, answer) => {
      const questions: packet.Question[] = [{ name: labels.join('.'), type: 'SRV', class: 'IN' }];
      const edns = { ...opt, options: [] };
      const decoded = packet.decode(respond(packet.encode({ id, questions, additionals: [edns] }), answer, 'tcp'));
      assert.deepEqual([decoded.id, decoded.flag_qr, decoded.flag_aa, decoded.flag_tc], [id, true, true, false]);
      assert.deepEqual(decoded.questions, questions);
      assert.deepEqual(decoded.answers, oracleRecords(answer.answers));
      assert.deepEqual(decoded.authorities, oracleRecords(answer.authorities));
      assert.deepEqual(decoded.additionals, [...oracleRecords(answer.additionals), edns]);
    }),
    propertyRuns(300),
  );
  t.end();
});

await t.test('our queries match those of dns-packet, and we read its responses, skipping unknown types', (t) => {
  const query = packet.encode({
    flags: packet.RECURSION_DESIRED,
    questions: [{ name: 'Shop.example', type: 'AAAA' }],
    additionals: [{ ...opt, flags: 0, flag_do: false, options: [] }],
  });
  t.same(writeQuery({ name: ['Shop', 'example'], type: recordTypes.AAAA }), query);
  fc.assert(
    fc.property(records, (all) => {
      const read = readAnswer(packet.encode({ type: 'response', answers: oracleRecords(all) as packet.Answer[] }));
      const known = all.filter((each) => ['A', 'AAAA', 'CNAME'].includes(each.data.type));
      assert.deepEqual(oracleRecords(read.answers), oracleRecords(known));
    }),
    propertyRuns(300),
  );
  t.end();
});

await t.test('name compression fits 29 addresses into 512 bytes, and a truncated response is well formed', (t) => {
  const host = 'many.default.svc.cluster.local';
  const answers = Array.from({ length: 100 }, (_, i) => ({
    name: parseName(host),
    ttl: 5,
    data: { type: 'A', address: `10.0.0.${i}` } as const,
  }));
  const decoded = packet.decode(respond(packet.encode({ questions: [{ name: host, type: 'A' }] }), { answers }));
  t.equal(decoded.flag_tc, true);
  t.same(decoded.answers, oracleRecords(answers.slice(0, 29)));
  t.end();
});

// dns-packet is no oracle for the rest: it represents a name as one UTF-8 string.
await t.test('the question is echoed byte for byte: mixed case, dots in a label, and bytes that are not UTF-8', (t) => {
  for (const label of ['WeB', 'web.default', '\u00FF'.repeat(63)]) {
    const query = writeQuery({ name: [label, 'svc'], type: 65_280 });
    t.same(readQuery(query)?.name, [label, 'svc']);
    t.same(respond(query, {}).subarray(HEADER_BYTES), query.subarray(HEADER_BYTES));
  }
  t.end();
});

await t.test('a compression loop makes a query malformed', (t) => {
  const header = '000101000001000000000000';
  for (const loop of ['c00c', '0161c00c', 'c00ec00c'])
    t.equal(readQuery(Buffer.from(`${header}${loop}00010001`, 'hex'))?.isMalformed, true, loop);
  t.end();
});
