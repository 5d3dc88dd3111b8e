/** PodSecurityConfiguration: what holds where namespaces say nothing, and for whom nothing holds. */

export const levels = ['privileged', 'baseline', 'restricted'] as const;
export type Level = (typeof levels)[number];
export type Mode = 'enforce' | 'audit' | 'warn';

/** `latest`, or the version of Kubernetes whose checks are meant. */
export const policyVersion = /^(?:latest|v1\.(?:0|[1-9]\d*))$/u;

export interface Policy {
  readonly level: Level;
  readonly version: string;
}

export interface PodSecurityConfig {
  readonly defaults: Readonly<Record<Mode, Policy>>;
  readonly exemptions: {
    readonly usernames: readonly string[];
    readonly runtimeClasses: readonly string[];
    readonly namespaces: readonly string[];
  };
}

const privileged: Policy = { level: 'privileged', version: 'latest' };

export const defaultPodSecurityConfig: PodSecurityConfig = {
  defaults: { enforce: privileged, audit: privileged, warn: privileged },
  exemptions: { usernames: [], runtimeClasses: [], namespaces: [] },
};

/** A validated file with its defaults. */
export function podSecurityConfigOf(file: {
  readonly defaults?: Readonly<Partial<Record<Mode, Level> & Record<`${Mode}-version`, string>>>;
  readonly exemptions?: Partial<PodSecurityConfig['exemptions']>;
}): PodSecurityConfig {
  const policyOf = (mode: Mode): Policy => ({
    level: file.defaults?.[mode] ?? privileged.level,
    version: file.defaults?.[`${mode}-version`] ?? privileged.version,
  });
  return {
    defaults: { enforce: policyOf('enforce'), audit: policyOf('audit'), warn: policyOf('warn') },
    exemptions: { ...defaultPodSecurityConfig.exemptions, ...file.exemptions },
  };
}
