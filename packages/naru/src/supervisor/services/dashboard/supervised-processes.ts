/** The dashboard's view of the processes of `naru up`. */
import type { ProcessAction, ProcessState } from '@naru/dashboard';
import type { ProcessStatus } from '../../processes/managed-process.ts';
import type { Supervisor } from '../../supervisor.ts';
import type { HostOptions } from './host-dashboard.ts';

const states = {
  waiting: 'down',
  starting: 'starting',
  running: 'running',
  paused: 'paused',
  exited: 'down',
  killed: 'down',
  stopped: 'down',
} as const satisfies Record<ProcessStatus['state'], ProcessState>;

/** The actions that apply to a process in each state. */
export const actionsIn = {
  running: ['kill', 'pause', 'restart'],
  notReady: ['kill', 'pause', 'restart'],
  starting: ['kill', 'restart'],
  paused: ['resume', 'kill'],
  down: ['restart'],
} as const satisfies Record<ProcessState, readonly ProcessAction[]>;

/** @param commandLine turns the arguments of a `naru` command into a complete command line */
export function supervisedProcesses(
  supervisor: Supervisor,
  commandLine: (command: string) => string,
): Pick<HostOptions, 'processes' | 'control'> {
  // Finding the command searches the PATH, so do it once.
  const [prefix = '', suffix = ''] = commandLine('\0').split('\0');
  const view = ({ name, role, node, compact, state: own }: ProcessStatus) => {
    const state = states[own];
    const actions: readonly ProcessAction[] = compact === true ? ['restart'] : actionsIn[state];
    const commands = Object.fromEntries(actions.map((each) => [each, `${prefix}${each} ${name}${suffix}`]));
    return { name, role, ...(node === undefined ? {} : { node }), state, commands };
  };
  return {
    processes: async () => await Promise.resolve(supervisor.status().processes.map(view)),
    control: async (action, name) => {
      await supervisor.control[action](name);
    },
  };
}
