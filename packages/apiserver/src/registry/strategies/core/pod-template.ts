import {
  setPodSpecDefaults,
  type FieldError,
  type PodSpec,
  type PodTemplateSpec,
  type UnstructuredObject,
} from '@naru/api';
import { validatePodTemplate } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { podWarnings } from './pod-warnings.ts';

function validateTemplate(object: UnstructuredObject): FieldError[] {
  return validatePodTemplate(object['template'] as PodTemplateSpec, 'template');
}

export const podTemplateStrategy: Strategy = {
  applyDefaults(object) {
    const template = (object['template'] ??= {}) as PodTemplateSpec;
    template.spec ??= { containers: [] };
    setTemplateDefaults(template);
  },
  validate: validateTemplate,
  warnings: (object) => podWarnings('template', object['template'] as PodTemplateSpec),
  validateUpdate: validateTemplate,
};

export function setTemplateDefaults(template: PodTemplateSpec | undefined): void {
  if (template === undefined) return;
  template.metadata ??= {};
  template.spec ??= {} as PodSpec;
  setPodSpecDefaults(template.spec, { isPod: false });
}
