/** Resolves a profile's `plugins` as upstream does, and reports where this scheduler cannot follow them. */
import type { ValueOf } from '@naru/component/configuration';
import type { Profile } from '../framework/framework.ts';
import type { Plugin } from '../framework/plugin.ts';
import { defaultScoreWeights } from '../plugins/default-plugins.ts';
import { configError, notPortable, type Warn } from './config-error.ts';
import type { plugins as pluginsSchema } from './config-schema.ts';

type PluginsConfig = ValueOf<typeof pluginsSchema>;
type Point = Exclude<keyof PluginsConfig, 'multiPoint'>;

const words = (text: string): readonly string[] => text.split(/\s+/u);

/** The plugins that upstream has at each point. Those with a `filter` or `score` method need not be listed there. */
const upstreamPlugins: Readonly<Record<Point, readonly string[]>> = {
  preEnqueue: words('SchedulingGates DynamicResources DefaultPreemption'),
  queueSort: ['PrioritySort'],
  preFilter: words(`NodeAffinity NodePorts NodeResourcesFit VolumeRestrictions NodeVolumeLimits VolumeBinding VolumeZone
    PodTopologySpread InterPodAffinity DynamicResources NodeDeclaredFeatures`),
  filter: [],
  postFilter: words('DynamicResources DefaultPreemption'),
  preScore: words(`TaintToleration NodeAffinity NodeResourcesFit VolumeBinding PodTopologySpread InterPodAffinity
    NodeResourcesBalancedAllocation`),
  score: [],
  reserve: words('VolumeBinding DynamicResources'),
  permit: [],
  preBind: words('VolumeBinding DynamicResources'),
  bind: ['DefaultBinder'],
  postBind: [],
};
const points = Object.keys(upstreamPlugins) as readonly Point[];
const allPoints = [...points, 'multiPoint'] as const;

/** The plugins of one profile, by extension point. */
export class ExtensionPoints {
  readonly #config: PluginsConfig;
  readonly #plugins: ReadonlyMap<string, Plugin>;
  /** All plugins in their default order, including those that are built into the queue, preemption and binding. */
  readonly #names: readonly string[];
  readonly #path: string;

  /** @throws UsageError if an enabled plugin does not exist */
  constructor(config: PluginsConfig, plugins: readonly Plugin[], path: string) {
    this.#config = config;
    this.#plugins = new Map(plugins.map((plugin) => [plugin.name, plugin]));
    this.#names = ['SchedulingGates', 'PrioritySort', ...this.#plugins.keys(), 'DefaultPreemption', 'DefaultBinder'];
    this.#path = path;
    for (const point of allPoints)
      for (const name of this.#listed(point, 'enabled'))
        if (!this.#names.includes(name))
          throw configError(`${path}.${point}`, `plugin ${JSON.stringify(name)} does not exist`);
  }

  get profile(): Pick<Profile, 'filters' | 'scorers' | 'preempts'> {
    const pluginsAt = (point: Point): Plugin[] => this.#running(point).flatMap((name) => this.#plugins.get(name) ?? []);
    return {
      filters: pluginsAt('filter'),
      scorers: pluginsAt('score').map((plugin) => ({ plugin, weight: this.#weightOf(plugin.name) })),
      preempts: this.#running('postFilter').includes('DefaultPreemption'),
    };
  }

  runs(name: string): boolean {
    return points.some((point) => this.#running(point).includes(name));
  }

  warnOfIgnored(warn: Warn): void {
    this.#warnOfNotPortable(warn);
    this.#warnOfIdleEntries(warn);
    this.#warnOfDeviations(warn);
  }

  #warnOfNotPortable(warn: Warn): void {
    for (const point of allPoints) {
      const enabled = this.#listed(point, 'enabled');
      for (const [i, name] of enabled.entries()) {
        const problem = enabled.indexOf(name) < i ? `plugin "${name}" is listed twice` : this.#misplaced(name, point);
        if (problem !== undefined) warn(`${this.#path}.${point}.enabled[${i}]`, notPortable(problem));
      }
    }
    for (const point of ['queueSort', 'bind'] as const)
      if (this.#configured(point).length === 0) warn(`${this.#path}.${point}`, notPortable('a plugin is required'));
  }

  /** Upstream ignores these entries too, so that one file can serve several versions. They may also be mistakes. */
  #warnOfIdleEntries(warn: Warn): void {
    for (const point of allPoints)
      for (const list of ['enabled', 'disabled'] as const)
        for (const [i, { name, weight = 0 }] of (this.#config[point]?.[list] ?? []).entries()) {
          const at = `${this.#path}.${point}.${list}`;
          const problem = list === 'enabled' || name === '*' ? undefined : this.#misplaced(name, point);
          if (problem !== undefined) warn(at, problem);
          const mayScore = list === 'enabled' && (point === 'score' || point === 'multiPoint');
          if (weight !== 0 && !(mayScore && this.#running('score').includes(name)))
            warn(`${at}[${i}].weight`, 'only enabled score plugins have a weight');
        }
  }

  #warnOfDeviations(warn: Warn): void {
    for (const point of points) {
      const [configured, running] = [this.#configured(point), this.#running(point)];
      const enabled = this.#listed(point, 'enabled').filter((name) => this.#extends(name, point));
      const at = `${this.#path}.${point}`;
      for (const name of running)
        if (!configured.includes(name)) warn(at, `plugin "${name}" cannot be disabled at this point`);
      for (const name of enabled)
        if (!running.includes(name)) warn(`${at}.enabled`, `plugin "${name}" does not run at this point`);
      const isInOrder =
        configured.filter((name) => running.includes(name)).join() ===
        running.filter((name) => configured.includes(name)).join();
      if (enabled.length > 0 && !isInOrder && point !== 'preScore') warn(`${at}.enabled`, 'the order has no effect');
    }
  }

  #listed(point: keyof PluginsConfig, list: 'enabled' | 'disabled'): readonly string[] {
    return (this.#config[point]?.[list] ?? []).map(({ name }) => name);
  }

  #has(name: string, method: 'filter' | 'score'): boolean {
    return this.#plugins.get(name)?.[method] !== undefined;
  }

  #extends(name: string, point: Point): boolean {
    return (
      upstreamPlugins[point].includes(name) || ((point === 'filter' || point === 'score') && this.#has(name, point))
    );
  }

  #misplaced(name: string, point: keyof PluginsConfig): string | undefined {
    if (!this.#names.includes(name)) return `plugin ${JSON.stringify(name)} does not exist`;
    return point === 'multiPoint' || this.#extends(name, point)
      ? undefined
      : `plugin "${name}" does not extend ${point}`;
  }

  /** The plugins that upstream would run at a point, in order. The point's own settings take precedence over multiPoint. */
  #configured(point: Point): readonly string[] {
    const without = (names: readonly string[], at: keyof PluginsConfig): readonly string[] => {
      const disabled = this.#listed(at, 'disabled');
      return disabled.includes('*') ? [] : names.filter((name) => !disabled.includes(name));
    };
    const multiPoint = [...without(this.#names, 'multiPoint'), ...this.#listed('multiPoint', 'enabled')];
    const inherited = without(multiPoint, point).filter((name) => this.#extends(name, point));
    const own = this.#listed(point, 'enabled');
    return [...new Set([...own.filter((name) => inherited.includes(name)), ...inherited, ...own])];
  }

  /** The plugins that this scheduler runs at a point. A plugin's other points follow its filter or score. */
  #running(point: Point): readonly string[] {
    if (point === 'filter' || point === 'score')
      return this.#configured(point).filter((name) => this.#has(name, point));
    const preempts = this.#configured('postFilter').includes('DefaultPreemption');
    const active = [
      'SchedulingGates',
      'PrioritySort',
      ...this.#running(point === 'preScore' ? 'score' : 'filter'),
      ...(preempts ? ['DefaultPreemption'] : []),
      'DefaultBinder',
    ];
    return active.filter((name) => this.#extends(name, point));
  }

  #weightOf(name: string): number {
    const { score, multiPoint } = this.#config;
    const entry = [score, multiPoint].flatMap((set) => set?.enabled ?? []).find((each) => each.name === name);
    // As upstream, an entry replaces the default weight even if it has no weight of its own.
    const weight = (entry === undefined ? defaultScoreWeights[name] : entry.weight) ?? 0;
    return weight === 0 ? 1 : weight;
  }
}
