import type { UnstructuredObject } from '@naru/api';

type Json = Readonly<Record<string, unknown>>;

/** Fields that v1beta1 sets at the top level if all versions agree, and that v1 sets per version. */
interface VersionFields {
  readonly subresources?: Json;
  readonly additionalPrinterColumns?: readonly Json[];
  readonly selectableFields?: readonly Json[];
}

interface SpecV1beta1 extends VersionFields {
  readonly version?: string;
  readonly validation?: Json;
  readonly versions: readonly (VersionFields & { readonly schema?: Json })[];
  readonly conversion?: {
    readonly strategy: string;
    readonly webhookClientConfig?: Json;
    readonly conversionReviewVersions?: readonly string[];
  };
  readonly preserveUnknownFields?: boolean;
}

/** Converts a CustomResourceDefinition from apiextensions.k8s.io/v1beta1, in which kube-apiserver still stores it, to v1. */
export function definitionFromV1beta1(definition: UnstructuredObject): UnstructuredObject {
  const {
    version: _version,
    validation,
    subresources,
    additionalPrinterColumns,
    selectableFields,
    versions,
    conversion,
    preserveUnknownFields = true,
    ...common
  } = definition['spec'] as SpecV1beta1;
  const spec = {
    ...common,
    versions: versions.map((each) => ({
      ...each,
      schema: each.schema ?? validation,
      subresources: each.subresources ?? subresources,
      selectableFields: each.selectableFields ?? selectableFields,
      additionalPrinterColumns: (each.additionalPrinterColumns ?? additionalPrinterColumns)?.map(columnOf),
    })),
    conversion: conversion === undefined ? undefined : conversionOf(conversion),
    preserveUnknownFields: preserveUnknownFields || undefined,
  };
  return { ...definition, apiVersion: 'apiextensions.k8s.io/v1', spec };
}

function columnOf({ JSONPath: jsonPath, ...column }: Json): Json {
  return { ...column, jsonPath };
}

function conversionOf(conversion: NonNullable<SpecV1beta1['conversion']>): Json {
  const { strategy, webhookClientConfig: clientConfig, conversionReviewVersions } = conversion;
  return clientConfig === undefined ? { strategy } : { strategy, webhook: { clientConfig, conversionReviewVersions } };
}
