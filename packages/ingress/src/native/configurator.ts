/** Brings the running proxy to a plan, with as little as possible: nothing, runtime commands, or a reload. */
import { isDeepStrictEqual } from 'node:util';
import type { Logger } from '@naru/component';
import type { Dialect, Settings } from './dialect.ts';
import { filterParts, upstreamsOf, type NativeSite } from './plan.ts';
import type { ProxyProcess } from './proxy-process.ts';

/** Runtime commands leave disabled servers behind, which a reload removes. */
const COMMANDS_PER_RELOAD_MAX = 3000;

export interface Plan {
  readonly sites: readonly NativeSite[];
  readonly settings: Settings;
}

export class Configurator {
  readonly #dialect: Dialect;
  readonly #process: ProxyProcess;
  readonly #logger: Logger;
  #applied: { readonly sites: readonly NativeSite[]; readonly key: string } | undefined;
  /** The parts of the plan that the proxy has refused. */
  #refused = new Set<string>();
  #generation = 0;
  #commands = 0;
  #hasOldServers = false;

  constructor(dialect: Dialect, process: ProxyProcess, logger: Logger) {
    this.#dialect = dialect;
    this.#process = process;
    this.#logger = logger;
  }

  get generation(): number {
    return this.#generation;
  }

  /** Whether changed endpoints need a reload, and there is room for one. */
  get isReloadDue(): boolean {
    return this.#hasOldServers && this.#process.hasRoomForEndpoints;
  }

  /** What the proxy serves; undefined if the last change failed. */
  get sites(): readonly NativeSite[] | undefined {
    return this.#process.isRunning ? this.#applied?.sites : undefined;
  }

  /**
   * Calls must not overlap. If the proxy refuses the plan, it is loaded again without the parts that are the cause.
   * @returns whether the proxy was reloaded
   */
  async apply(plan: Plan): Promise<boolean> {
    const parts = new Set<string>();
    const accepted = (): Plan => ({
      ...plan,
      sites: filterParts(plan.sites, (each) => parts.add(each) && !this.#refused.has(each)),
    });
    try {
      return await this.#change(accepted());
    } catch (error) {
      this.#applied = undefined;
      const isOfParts = (await this.#check(plan, [])) === undefined;
      const culprits = isOfParts ? await this.#culprits(plan, [...parts.difference(this.#refused)]) : [];
      if (culprits.length === 0) throw error;
      this.#refused = new Set([...this.#refused.intersection(parts), ...culprits]);
      return await this.#change(accepted());
    }
  }

  async #change(plan: Plan): Promise<boolean> {
    const ignored = ['pem', 'reason', 'servers'];
    const key = JSON.stringify(plan, (name, value: unknown) => (ignored.includes(name) ? undefined : value));
    // Even a worker that is about to be replaced needs the new endpoints, for its retries.
    const hasServers = this.sites !== undefined && (await this.#updateServers(this.sites, plan.sites));
    const needsReload = !hasServers || this.isReloadDue || key !== this.#applied?.key;
    if (needsReload) {
      this.#generation++;
      await this.#process.load(this.#render(plan), this.#generation);
      this.#commands = 0;
      this.#hasOldServers = false;
    }
    this.#applied = { sites: plan.sites, key };
    return needsReload;
  }

  /** @returns false if the change needs a reload */
  async #updateServers(before: readonly NativeSite[], after: readonly NativeSite[]): Promise<boolean> {
    const api = this.#dialect.runtimeApi;
    if (api === undefined) {
      this.#hasOldServers ||= !isDeepStrictEqual(upstreamsOf(before), upstreamsOf(after));
      return true;
    }
    const commands = api.serverCommands(before, after);
    if ((this.#commands += commands.length) > COMMANDS_PER_RELOAD_MAX) return false;
    for (const command of commands) {
      const answer = await this.#process.command(command).catch(String);
      if (api.success.test(answer)) continue;
      this.#logger.warn({ command, answer }, 'a runtime command failed; reloading');
      return false;
    }
    return true;
  }

  /** Finds the parts that the proxy refuses, by bisection. */
  async #culprits(plan: Plan, parts: readonly string[]): Promise<readonly string[]> {
    const complaint = await this.#check(plan, parts);
    if (complaint === undefined) return [];
    if (parts.length > 1) {
      const half = parts.length >> 1;
      return [
        ...(await this.#culprits(plan, parts.slice(0, half))),
        ...(await this.#culprits(plan, parts.slice(half))),
      ];
    }
    this.#logger.warn({ complaint }, "the proxy refused a host's rules or certificate; `naru status` names the host");
    return parts;
  }

  async #check(plan: Plan, parts: readonly string[]): Promise<string | undefined> {
    const kept = new Set(parts);
    return await this.#process.check(
      this.#render({ ...plan, sites: filterParts(plan.sites, (each) => kept.has(each)) }),
    );
  }

  #render({ sites, settings }: Plan): Record<string, string> {
    const certificates = sites.flatMap(({ hosts }) => hosts.flatMap(({ certificate }) => certificate ?? []));
    return {
      ...Object.fromEntries([settings.defaultCertificate, ...certificates].map(({ file, pem }) => [file, pem])),
      ...this.#dialect.render(sites, settings),
    };
  }
}
