/** PodSecurityConfiguration: default policies for unlabeled namespaces, and exemptions. */

export const levels = ['privileged', 'baseline', 'restricted'] as const;
export type Level = (typeof levels)[number];
export type Mode = 'enforce' | 'audit' | 'warn';

/** Matches a policy version: `latest` or `v1.MINOR`. */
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

/** Fills in the defaults of a validated configuration file. */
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
