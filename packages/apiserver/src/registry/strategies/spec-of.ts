import type { UnstructuredObject } from '@naru/api';

export const specOf = <T>(object: UnstructuredObject): Partial<T> => object['spec'] ?? {};

export const statusOf = <T>(object: UnstructuredObject): Partial<T> => object['status'] ?? {};
