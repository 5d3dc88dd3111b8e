import type { FieldError, PodTemplateSpec, UnstructuredObject } from '@naru/api';
import { validatePodTemplate } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { podWarnings } from './pod-warnings.ts';
import { setTemplateDefaults } from '../apps/workload-defaults.ts';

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
