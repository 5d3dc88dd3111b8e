/** `naru status`, for each kind of machine. */
import { formatTable, type CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { Machine } from '../../machine/machine.ts';
import type { StoreStatus } from '../../store/store-status.ts';
import { findingsOf, surveyMachine, type ProcessSource, type Row } from '../../supervisor/status/findings.ts';
import { storeColumn } from '../../supervisor/status/store-state.ts';

function formatRows(rows: readonly Row[], members: readonly StoreStatus[], { supervisor }: ProcessSource): string[] {
  const cells = rows.map(({ name, role, pid, state, restarts, memory }) => {
    const middle = supervisor ? [pid, state, restarts, memory].map((each) => String(each ?? '-')) : [state];
    return [name, role, ...middle, storeColumn(members, name)];
  });
  const middle = supervisor ? ['PID', 'STATE', 'RESTARTS', 'MEMORY'] : ['STATE'];
  return formatTable([['NAME', 'ROLE', ...middle, 'STORE'], ...cells]);
}

/** @returns whether the machine is free of faults. Warnings do not count, nor does a fault that has passed. */
export async function printStatus(machine: Machine, source: ProcessSource, context: CommandContext): Promise<boolean> {
  await using probe = machine.hasControlPlane ? await HealthProbe.open(machine) : undefined;
  const survey = await surveyMachine(machine, source, probe);
  for (const line of formatRows(survey.rows, survey.store.statuses, source)) context.print(line);
  let isSound = true;
  for await (const { level, text } of findingsOf(survey, { listsVolumes: true }, context)) {
    context.remark(text);
    if (level === 'fault') isSound = false;
  }
  return isSound;
}
