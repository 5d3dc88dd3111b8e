import { familyOf } from '@naru/api';
import { formatHostPort, type Logger } from '@naru/component';
import { runProgram, type ProgramError } from '@naru/node';
import { isStale, parseUdpFlow, type UdpFlow, type UdpFrontends } from './plan/stale-flows.ts';

const none: ReadonlySet<string> = new Set();

/**
 * Deletes the conntrack entries of stale UDP flows, so that their next datagram follows the current rules. It works in the
 * background, with one listing and one batch of deletions for any number of Service addresses.
 */
export class ConntrackCleaner implements AsyncDisposable {
  readonly #logger: Logger;
  readonly #stop = new AbortController();
  readonly #byService = new Map<string, UdpFrontends>();
  readonly #serving = new Map<string, ReadonlySet<string>>();
  /** Service addresses whose rules have changed, but are not written yet. */
  readonly #changed = new Set<string>();
  /** Service addresses whose rules are written, and whose flows have not been checked since. */
  #due = new Set<string>();
  #running: Promise<void> | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Replaces the UDP addresses of a Service. */
  set(service: string, frontends: UdpFrontends): void {
    for (const [frontend, serving] of this.#byService.get(service) ?? []) {
      // Another Service may have taken over the address.
      if (this.#serving.get(frontend) === serving) this.#serving.delete(frontend);
      this.#changed.add(frontend);
    }
    for (const [frontend, serving] of frontends) {
      this.#serving.set(frontend, serving);
      this.#changed.add(frontend);
    }
    if (frontends.size === 0) this.#byService.delete(service);
    else this.#byService.set(service, frontends);
  }

  /** Runs `write`, then starts to clean up after the changes that it applied. Until then, the old rules would recreate the flows. */
  async cleanAfter(write: () => Promise<void>): Promise<void> {
    const frontends = [...this.#changed];
    this.#changed.clear();
    try {
      await write();
    } catch (error) {
      for (const each of frontends) this.#changed.add(each);
      throw error;
    }
    for (const each of frontends) this.#due.add(each);
    if (this.#due.size > 0 && !this.#stop.signal.aborted) this.#running ??= this.#run();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (this.#due.size > 0 && !signal.aborted) {
      const due = this.#due;
      this.#due = new Set();
      await this.#clean(due).catch((error: unknown) => {
        const message = 'failed to delete stale udp conntrack entries, clients may time out until they expire';
        if (!signal.aborted) this.#logger.warn({ err: error }, message);
      });
    }
    this.#running = undefined;
  }

  async #clean(frontends: ReadonlySet<string>): Promise<void> {
    const { signal } = this.#stop;
    const deletions = new Set<string>();
    for (const family of new Set([...frontends].map((each) => (each.startsWith('[') ? 'ipv6' : 'ipv4'))))
      await forEachFlow(family, signal, (flow) => {
        const frontend = formatHostPort(flow.destination);
        if (frontends.has(frontend) && isStale(flow, this.#serving.get(frontend) ?? none))
          deletions.add(deletionOf(flow));
      });
    if (deletions.size > 0) await runDeletions([...deletions], signal);
  }
}

async function forEachFlow(family: string, signal: AbortSignal, visit: (flow: UdpFlow) => void): Promise<void> {
  const onLine = (line: string): void => {
    const flow = parseUdpFlow(line);
    if (flow !== undefined) visit(flow);
  };
  await runProgram('conntrack', ['-L', '-f', family, '-p', 'udp'], { onLine, signal });
}

/** The conntrack command that deletes all flows from one Service address to one endpoint. */
function deletionOf({ destination, endpoint }: UdpFlow): string {
  const original = `--orig-dst ${destination.host} --orig-port-dst ${destination.port}`;
  const reply = `--reply-src ${endpoint.host} --reply-port-src ${endpoint.port}`;
  return `-D -f ${familyOf(destination.host).toLowerCase()} -p udp ${original} ${reply}`;
}

async function runDeletions(commands: readonly string[], signal: AbortSignal): Promise<void> {
  try {
    await runProgram('conntrack', ['--load-file', '-'], { input: `${commands.join('\n')}\n`, signal });
  } catch {
    // conntrack before 1.4.7 has no batches, and a batch fails if all of its entries have expired meanwhile.
    for (const command of commands) await runDeletion(command.split(' '), signal);
  }
}

/** Runs one `conntrack -D`. The entries may have expired since they were listed. */
export async function runDeletion(args: readonly string[], signal?: AbortSignal): Promise<void> {
  await runProgram('conntrack', args, { signal, onLine: () => undefined }).catch((error: ProgramError) => {
    if (!/\b0 flow entries have been deleted/u.test(error.reason)) throw error;
  });
}
