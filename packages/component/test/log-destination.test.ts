import t from '@naru/testkit/tap';
import { LogDestination } from '../src/process/log-destination.ts';

await t.test('lines that cannot be written are dropped and counted', (t) => {
  let output = '';
  let room = 1000;
  const destination = new LogDestination((bytes) => {
    if (room === 0) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    const taken = bytes.subarray(0, room);
    room -= taken.length;
    output += Buffer.from(taken).toString();
    return taken.length;
  });
  destination.write('{"msg":"first"}\n');
  room = 5;
  destination.write('{"msg":"cut"}\n');
  destination.write('{"msg":"lost"}\n');
  room = 1000;
  destination.write('{"msg":"back"}\n');
  destination.write('{"msg":"last"}\n');
  const lines = output.trimEnd().split('\n');
  t.equal(lines.length, 5);
  t.equal(lines[0], '{"msg":"first"}');
  t.equal(lines[1], '{"msg', 'a partly written line is not joined to the next');
  t.match(JSON.parse(lines[2] ?? ''), { level: 40, dropped: 2, msg: 'log lines dropped' });
  t.same(lines.slice(3), ['{"msg":"back"}', '{"msg":"last"}']);
  t.end();
});
