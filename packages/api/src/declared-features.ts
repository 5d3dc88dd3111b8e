/** The features that a Node lists in `status.declaredFeatures`, so that pods are not given to a kubelet that is too old for them. */
import { equalJson } from './equality.ts';
import type { Node, PodSpec } from './object.ts';

interface Feature {
  readonly isNeededToRun?: (spec: PodSpec) => boolean;
  readonly isNeededToUpdate?: (spec: PodSpec, old: PodSpec) => boolean;
}

const initResources = ({ initContainers = [] }: PodSpec) =>
  initContainers.filter(({ restartPolicy }) => restartPolicy !== 'Always').map(({ resources }) => resources ?? {});

const features: Readonly<Record<string, Feature>> = {
  ExtendWebSocketsToKubelet: {},
  InPlacePodLevelResourcesVerticalScaling: {
    isNeededToUpdate: (spec, old) => !equalJson(spec.resources, old.resources),
  },
  InPlacePodVerticalScalingInitContainers: {
    isNeededToUpdate: (spec, old) => !equalJson(initResources(spec), initResources(old)),
  },
  RestartAllContainersOnContainerExits: {
    isNeededToRun: ({ containers, initContainers = [] }) =>
      [...containers, ...initContainers].some(({ restartPolicyRules = [] }) =>
        restartPolicyRules.some(({ action }) => action === 'RestartAllContainers'),
      ),
  },
};

/** Sorted, as the API requires. */
export const declaredFeatures: readonly string[] = Object.keys(features);

export const featuresToRun = (spec: PodSpec): readonly string[] =>
  declaredFeatures.filter((name) => features[name]?.isNeededToRun?.(spec));

export const featuresToUpdate = (spec: PodSpec, old: PodSpec): readonly string[] =>
  declaredFeatures.filter((name) => features[name]?.isNeededToUpdate?.(spec, old));

export const undeclaredBy = (node: Node | undefined, needed: readonly string[]): readonly string[] =>
  needed.filter((name) => node?.status?.declaredFeatures?.includes(name) !== true);
