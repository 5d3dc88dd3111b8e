/** Tries boundary values in every field of every kind. Both servers must accept the same requests, and give the same objects and warnings. */
import { writeFileSync } from 'node:fs';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from '../differential/apiserver-under-test.ts';
import { findingsOf, withoutMessage } from './findings.ts';
import { subjects } from './subjects.ts';
import { planOf, runPlan, type Outcome, type Plan } from './walk.ts';

const SHOWN_MAX = 20;

/** The part of a subject's plan that probes one field. */
interface FieldPlan extends Plan {
  readonly name: string;
  readonly subject: string;
  readonly kind: string;
}

const fieldPlans = subjects.flatMap((subject): FieldPlan[] => {
  const { title, resource } = subject;
  const plan = planOf(subject);
  return [...Map.groupBy(plan.probes, ({ field }) => field)].map(([field, probes]) => ({
    ...plan,
    name: `${title}: ${field}`,
    subject: title,
    kind: resource.kind,
    probes,
  }));
});

async function observe(side: Side, fields: readonly FieldPlan[], log: (line: string) => void): Promise<Outcome[][]> {
  await using server = await ApiserverUnderTest.start(side);
  const answers: Outcome[][] = [];
  for (const [subject, plans] of Map.groupBy(fields, (each) => each.subject)) {
    const { setUp = [], tearDown = [] } = plans[0] ?? {};
    const outcomes = await runPlan(server, { setUp, probes: plans.flatMap(({ probes }) => probes), tearDown });
    for (const { probes } of plans)
      answers.push(
        probes.map((probe) => {
          const outcome = outcomes.get(probe) as Outcome;
          return side === 'upstream' ? withoutMessage(probe.name, outcome) : outcome;
        }),
      );
    log(`${subject}: ${outcomes.size} probes`);
  }
  return answers;
}

export const fieldWalkComparison: Comparison<FieldPlan, readonly Outcome[]> = {
  name: 'field-walk',
  setup: upstreamSetup,
  requests: fieldPlans,
  observe,
  check(t, exchanges) {
    const all: string[] = [];
    for (const [subject, fields] of Map.groupBy(exchanges, ({ request }) => request.subject)) {
      const findings = fields.flatMap(({ request, ours, upstream }) =>
        request.probes.flatMap(({ name }, i) => findingsOf(name, ours[i] as Outcome, upstream[i] as Outcome)),
      );
      all.push(...findings);
      const outcomes = fields.flatMap(({ upstream }) => upstream);
      const accepted = outcomes.filter(([status]) => status === 200).length;
      t.ok(accepted > 0, `${subject}: upstream accepts ${accepted} of ${outcomes.length} probes`);
      t.same(findings.slice(0, SHOWN_MAX), [], `${subject}: ${findings.length} differences`);
    }
    const file = process.env['FINDINGS'];
    if (file !== undefined) writeFileSync(file, all.map((line) => `${line}\n`).join(''));
  },
};
