// Tries boundary values in every field of every kind, on naru's API server and on kube-apiserver 1.34. Both must accept the same
// requests and produce the same objects. KINDS=Pod,Service limits the walk; FINDINGS=FILE writes all differences to a file.
// ENCODING=protobuf sends the creates, and reads all responses, as protobuf.
import { appendFile } from 'node:fs/promises';
import t from 'tap';
import { ApiserverUnderTest } from './differential/apiserver-under-test.ts';
import { findingsOf } from './field-walk/findings.ts';
import { subjects } from './field-walk/subjects.ts';
import { upstreamFlags } from './field-walk/version-differences-data.ts';
import { planOf, runPlan } from './field-walk/walk.ts';
import { withoutUpstream } from './upstream-programs.ts';

t.setTimeout(900_000);

const SHOWN_MAX = 20;
const kinds = process.env['KINDS']?.split(',');
const encoding = process.env['ENCODING'] === 'protobuf' ? 'protobuf' : 'json';
const findingsFile = process.env['FINDINGS'];

await t.test('every field takes the values that it takes upstream', { skip: withoutUpstream }, async (t) => {
  await using stack = new AsyncDisposableStack();
  const start = async (side: 'ours' | 'upstream', from: number): Promise<ApiserverUnderTest> =>
    stack.use(await ApiserverUnderTest.start(side, { from, to: from + 19 }, side === 'upstream' ? upstreamFlags : []));
  const servers = await Promise.all([start('ours', 25_760), start('upstream', 25_780)]);
  for (const subject of subjects.filter(({ resource }) => kinds?.includes(resource.kind) ?? true)) {
    const { probes, ...rest } = planOf(subject);
    const plan = { ...rest, probes: probes.map((each) => ({ ...each, encoding }) as const) };
    const [ours, upstream] = await Promise.all([runPlan(servers[0], plan), runPlan(servers[1], plan)]);
    const findings = findingsOf(plan.probes, { ours, upstream });
    if (findingsFile !== undefined) await appendFile(findingsFile, findings.map((line) => `${line}\n`).join(''));
    const accepted = upstream.filter(({ status }) => status === 200).length;
    t.ok(accepted > 0, `${subject.title}: upstream accepts ${accepted} of ${plan.probes.length} probes`);
    t.same(findings.slice(0, SHOWN_MAX), [], `${subject.title}: ${findings.length} differences`);
  }
});
